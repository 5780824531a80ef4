{{- if and (include "vipctl.monitor" .) .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "vipctl.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "vipctl.selector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: http}]
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
        {{- if .Values.fastFailover.enabled }}
        - {port: 2379, protocol: TCP}  # etcd, for revoking leases
        {{- end }}
        {{- range .Values.networkPolicy.ports }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
{{- end }}
