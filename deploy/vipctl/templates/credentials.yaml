{{- if include "vipctl.monitor" . }}
# Talos creates a Secret with the same name and keeps its talosconfig renewed. The machine configuration must
# allow this namespace and role in machine.features.kubernetesTalosAPIAccess.
apiVersion: talos.dev/v1alpha1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}-talos
  namespace: {{ .Release.Namespace }}
  labels: {{- include "vipctl.labels" . | nindent 4 }}
spec:
  roles: [{{ include "vipctl.monitorRole" . | quote }}]
{{- end }}
{{- if .Values.drill.enabled }}
---
apiVersion: talos.dev/v1alpha1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name }}-talos-drill
  namespace: {{ .Release.Namespace }}
  labels: {{- include "vipctl.labels" . | nindent 4 }}
spec:
  roles: [{{ include "vipctl.drillRole" . | quote }}]
{{- end }}
