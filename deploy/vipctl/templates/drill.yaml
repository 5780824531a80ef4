{{- if .Values.drill.enabled }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ .Release.Name }}-drill
  namespace: {{ .Release.Namespace }}
  labels: {{- include "vipctl.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.drill.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0  # never retry a failed test automatically
      activeDeadlineSeconds: {{ .Values.drill.deadlineSeconds }}
      template:
        spec:
          restartPolicy: Never
          serviceAccountName: {{ .Release.Name }}-drill
          securityContext: {{- include "vipctl.podSecurity" . | nindent 12 }}
          affinity:
            nodeAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                nodeSelectorTerms:
                  - matchExpressions:
                      - {key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}
          containers:
            - name: drill
              image: {{ include "vipctl.image" . }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              args:
                - failover-test
                - --mode={{ .Values.drill.mode }}
                - --max-outage={{ .Values.drill.maxOutage }}
                - --yes
              env:
                - {name: KUBECONFIG, value: /etc/vipctl/kubeconfig}
              resources: {{- toYaml .Values.drill.resources | nindent 16 }}
              securityContext: {{- include "vipctl.containerSecurity" . | nindent 16 }}
              volumeMounts:
                - {name: kubeconfig, mountPath: /etc/vipctl, readOnly: true}
                - {name: talos, mountPath: /var/run/secrets/talos.dev, readOnly: true}
                - {name: tmp, mountPath: /tmp}  # home directory, for the journal and the lock file
          volumes:
            - name: talos
              secret: {secretName: {{ .Release.Name }}-talos-drill}
            - name: kubeconfig
              configMap: {name: {{ .Release.Name }}-drill}
            - name: tmp
              emptyDir: {}
{{- end }}
