{{- if (.Values.agent).enabled }}
{{- /* Users who mirror or pin the vipctl image get that image, which has the agent as a subcommand. */}}
{{- $isCustomImage := or .Values.image.tag (ne .Values.image.repository "ghcr.io/vipctl/vipctl") }}
{{- $useVipctlImage := and $isCustomImage (not .Values.agent.image) }}
{{- $certificates := .Values.agent.certificates | default "/system/secrets/etcd" }}
{{- $needsCapabilities := or .Values.agent.networkCapabilities .Values.agent.resetConnections }}
# Configurable version of deploy/agent.yaml. The namespace is fixed because Talos allows hostPath only in kube-system.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: vipctl-agent
  namespace: kube-system
  labels: {{- include "vipctl.labels" . | nindent 4 }}
spec:
  selector: {matchLabels: {app: vipctl-agent}}
  template:
    metadata: {labels: {app: vipctl-agent}}
    spec:
      nodeSelector: {node-role.kubernetes.io/control-plane: ""}
      tolerations: [{operator: Exists}]
      priorityClassName: system-node-critical
      hostNetwork: true
      automountServiceAccountToken: false
      {{- if $needsCapabilities }}
      # Without privilege escalation, only root can use added capabilities.
      securityContext: {runAsUser: 0, runAsGroup: 0, seccompProfile: {type: RuntimeDefault}}
      {{- else }}
      {{- $owner := eq $certificates "/system/secrets/etcd" | ternary 60 65534 }}
      securityContext: {runAsUser: {{ $owner }}, runAsGroup: {{ $owner }}, seccompProfile: {type: RuntimeDefault}}
      {{- end }}
      containers:
        - name: vipctl-agent
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- if $useVipctlImage }}
          image: {{ include "vipctl.image" . }}
          args:
            - agent
            {{- if .Values.agent.resetConnections }}
            - --reset-connections
            {{- end }}
            {{- range .Values.agent.args }}
            - {{ . | quote }}
            {{- end }}
          {{- /* A pinned tag may be older than the --ready flag. If it lacks --reset-connections, the probe stops the rollout at the first node. */}}
          {{- if or (not .Values.image.tag) .Values.agent.resetConnections }}
          readinessProbe: {exec: {command: [/vipctl, agent, --ready]}, timeoutSeconds: 5}
          {{- end }}
          {{- else }}
          image: {{ .Values.agent.image | default (printf "ghcr.io/vipctl/vipctl-agent:%s" .Chart.AppVersion) }}
          {{- if or .Values.agent.args .Values.agent.resetConnections }}
          args:
            {{- if .Values.agent.resetConnections }}
            - --reset-connections
            {{- end }}
            {{- range .Values.agent.args }}
            - {{ . | quote }}
            {{- end }}
          {{- end }}
          readinessProbe: {exec: {command: [/vipctl-agent, --ready]}, timeoutSeconds: 5}
          {{- end }}
          # Stop last in a node shutdown. Otherwise the kubelet rejects replacement pods, which delays the restart by minutes.
          env: [{name: VIPCTL_AGENT_STOP_DELAY, value: 10s}]
          resources: {{- toYaml .Values.agent.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              {{- if $needsCapabilities }}
              add:
                {{- if .Values.agent.networkCapabilities }}
                - NET_ADMIN
                {{- end }}
                {{- if .Values.agent.resetConnections }}
                - NET_RAW
                {{- end }}
                - DAC_OVERRIDE  # lets root read the etcd user's files
              {{- end }}
          volumeMounts: [{name: etcd, mountPath: /system/secrets/etcd, readOnly: true}]
      volumes: [{name: etcd, hostPath: {path: {{ $certificates }}}}]
{{- end }}
