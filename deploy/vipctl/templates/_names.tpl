{{- define "vipctl.labels" -}}
app.kubernetes.io/name: vipctl
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{- define "vipctl.selector" -}}
app.kubernetes.io/name: vipctl
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: monitor
{{- end }}

{{- define "vipctl.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "vipctl.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{- define "vipctl.podSecurity" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- /* Non-empty if the monitor is enabled. After "helm upgrade --reuse-values" from an older chart, .Values.monitor is missing. */}}
{{- define "vipctl.monitor" -}}
{{ if ne (printf "%v" (.Values.monitor).enabled) "false" }}on{{ end }}
{{- end }}

{{- define "vipctl.monitorRole" -}}
{{ .Values.fastFailover.enabled | ternary "os:admin" "os:reader" }}
{{- end }}

{{- define "vipctl.drillRole" -}}
{{ contains "forfeit" .Values.drill.mode | ternary "os:admin" "os:operator" }}
{{- end }}

{{- define "vipctl.notifySecret" -}}
{{ .Values.notify.existingSecret | default (printf "%s-notify" .Release.Name) }}
{{- end }}
