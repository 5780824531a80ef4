{{- if include "vipctl.monitor" . }}
{{- $notify := and (not .Values.notify.existingSecret) (or .Values.notify.urls .Values.notify.heartbeat) }}
{{- if $notify }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-notify
  namespace: {{ .Release.Namespace }}
  labels: {{- include "vipctl.labels" . | nindent 4 }}
stringData:
  VIPCTL_NOTIFY: {{ join "\n" .Values.notify.urls | quote }}
  VIPCTL_HEARTBEAT: {{ .Values.notify.heartbeat | quote }}
---
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "vipctl.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate}  # two monitors cannot share a volume
  selector:
    matchLabels: {{- include "vipctl.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "vipctl.selector" . | nindent 8 }}
      {{- if $notify }}
      annotations: {checksum/notify: {{ toJson .Values.notify | sha256sum }}}  # restarts the pod when the URLs change
      {{- end }}
    spec:
      automountServiceAccountToken: false
      securityContext: {{- include "vipctl.podSecurity" . | nindent 8 }}
      containers:
        - name: monitor
          image: {{ include "vipctl.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - monitor
            - --output=json
            - --listen=:9633
            - --state=/state
            - --notify-after={{ .Values.notify.after }}
            {{- with .Values.clusterName }}
            - {{ printf "--cluster-name=%s" . | quote }}
            {{- end }}
            {{- if .Values.fastFailover.enabled }}
            - --fast-failover
            {{- end }}
            {{- range .Values.args }}
            - {{ . | quote }}
            {{- end }}
          {{- if or $notify .Values.notify.existingSecret }}
          envFrom:
            - secretRef: {name: {{ include "vipctl.notifySecret" . }}}
          {{- end }}
          ports:
            - {name: http, containerPort: 9633}
          readinessProbe:
            httpGet: {path: /-/healthy, port: http}
          livenessProbe:
            httpGet: {path: /-/healthy, port: http}
            periodSeconds: 30
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- include "vipctl.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - {name: talos, mountPath: /var/run/secrets/talos.dev, readOnly: true}
            - {name: state, mountPath: /state}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      volumes:
        - name: talos
          secret: {secretName: {{ .Release.Name }}-talos}
        - name: state
          {{- if .Values.persistence.enabled }}
          persistentVolumeClaim: {claimName: {{ .Release.Name }}}
          {{- else }}
          emptyDir: {}
          {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "vipctl.labels" . | nindent 4 }}
spec:
  selector: {{- include "vipctl.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 9633, targetPort: http}
{{- if .Values.persistence.enabled }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "vipctl.labels" . | nindent 4 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.persistence.storageClassName }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests: {storage: {{ .Values.persistence.size }}}
{{- end }}
{{- else if .Values.fastFailover.enabled }}
{{- fail "fastFailover.enabled requires the monitor: set monitor.enabled=true, or use agent.enabled=true instead" }}
{{- end }}
