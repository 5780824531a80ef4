# See docs/alerts.md for the runbooks.
groups:
  - name: vipctl
    rules:
      - alert: VIPDown
        # After a crash, Talos fails over only when the owner's lease expires, which takes 40-66s.
        expr: vipctl_vip_answers == 0
        for: 90s
        labels: {severity: critical}
        annotations: &causes
          summary: The Kubernetes API of cluster {{ $labels.context }} has been unreachable at VIP {{ $labels.vip }} for more than 90s
          description: 'Run "vipctl doctor" for the cause and the fix. Failed checks:{{ range $i, $p := query (printf "vipctl_problem{context=%q,severity=\"fail\"}" $labels.context) | sortByLabel "node" }}{{ if $i }},{{ end }} {{ $p.Labels.check }}{{ with $p.Labels.node }} ({{ . }}){{ end }}{{ else }} none yet{{ end }}'
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipdown
      - alert: EtcdLostMajority
        expr: vipctl_etcd_healthy_voters < vipctl_etcd_quorum unless on (context) vipctl_vip_answers == 0
        for: 90s
        labels: {severity: critical}
        annotations:
          <<: *causes
          summary: etcd in cluster {{ $labels.context }} has had no quorum for more than 90s and rejects all writes. Do not reboot any running control plane node
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#etcdlostmajority
      - alert: VIPDisputed
        expr: |
          max by (context, check) (vipctl_problem{severity="fail", check=~"vip-one-owner|vip-answered-by-owner|vip-witnesses-agree"})
            unless on (context) (vipctl_vip_answers == 0 or vipctl_etcd_healthy_voters < vipctl_etcd_quorum)
        for: 2m
        labels: {severity: critical}
        annotations:
          <<: *causes
          summary: Multiple hosts have claimed the VIP of cluster {{ $labels.context }} for more than 2m, so requests may reach the wrong host
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipdisputed
      - alert: EtcdBearsNoFailure
        # The delay covers a rolling reboot, in which each node is back within minutes.
        expr: |
          vipctl_etcd_failures_tolerated == 0 and vipctl_etcd_voters > 2
            unless on (context) (vipctl_vip_answers == 0 or vipctl_etcd_healthy_voters < vipctl_etcd_quorum)
        for: 15m
        labels: {severity: warning}
        annotations:
          <<: *causes
          summary: etcd in cluster {{ $labels.context }} has had no fault tolerance for more than 15m. Do not reboot any running control plane node
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#etcdbearsnofailure
      - alert: ControlPlaneCheckFails
        expr: |
          max by (context, check) (vipctl_problem{severity="fail", check!~"vip-one-owner|vip-answered-by-owner|vip-witnesses-agree"})
            unless on (context) (vipctl_vip_answers == 0 or vipctl_etcd_failures_tolerated == 0 and vipctl_etcd_voters > 2)
        for: 15m
        labels: {severity: warning}
        annotations:
          <<: *causes
          summary: Check {{ $labels.check }} has been failing in cluster {{ $labels.context }} for more than 15m
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/checks.md#{{ $labels.check }}
      - alert: VIPFailedOver
        # A planned reboot takes less than a second. The bucket label is 5 in Prometheus 2 and 5.0 in Prometheus 3.
        expr: increase(vipctl_vip_outage_duration_seconds_count[15m]) - ignoring(le) increase(vipctl_vip_outage_duration_seconds_bucket{le=~"5|5.0"}[15m]) > 0.5
        labels: {severity: info}
        annotations:
          summary: VIP {{ $labels.vip }} of cluster {{ $labels.context }} was down for more than 5s in the last 15m
          description: The VIP recovered, so no immediate action is required. Run "vipctl monitor report" for the time, duration and cause of the outage.
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipfailedover
      - alert: VIPMovesOften
        expr: increase(vipctl_vip_moves_total[1h]) > 5
        labels: {severity: warning}
        annotations: &often
          summary: VIP {{ $labels.vip }} of cluster {{ $labels.context }} moved more than 5 times in the last hour
          description: 'Run "vipctl monitor report" on the monitor host to see the cause of each outage. Current owner:{{ range query (printf "vipctl_vip_owner{context=%q,vip=%q}" $labels.context $labels.vip) }} {{ .Labels.node }}{{ else }} unknown{{ end }}'
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipmovesoften
      - alert: VIPGoneOften
        # A rolling reboot of three nodes moves the VIP about three times, for less than a second each.
        expr: |
          (increase(vipctl_vip_outage_duration_seconds_count[1h]) > 5
            or increase(vipctl_vip_outage_duration_seconds_sum[1h]) > 30 and increase(vipctl_vip_outage_duration_seconds_count[1h]) > 2)
            unless increase(vipctl_vip_moves_total[1h]) > 5 unless vipctl_vip_answers == 0
        labels: {severity: warning}
        annotations:
          <<: *often
          summary: VIP {{ $labels.vip }} of cluster {{ $labels.context }} went down repeatedly in the last hour
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipgoneoften
      - alert: VIPNotWatched
        expr: time() - vipctl_last_look_timestamp_seconds > 600 or vipctl_look_failed == 1 unless vipctl_last_look_timestamp_seconds
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: vipctl monitor has been unable to query cluster {{ $labels.context }} for more than 5m
          description: Run "vipctl doctor" on the monitor host with the same talosconfig to see the error. The cluster itself may be healthy.
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipnotwatched
      - alert: FastFailoverStuck
        # Other alerts cover the loss of etcd quorum and a cluster that cannot be queried.
        expr: |
          vipctl_fast_failover_ready == 0
            unless on (context) (vipctl_vip_answers == 0 or vipctl_etcd_healthy_voters < vipctl_etcd_quorum or vipctl_look_failed == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Fast failover has been unavailable in cluster {{ $labels.context }} for more than 5m, so a crash of the VIP owner would cause about a minute of downtime
          description: 'Check the monitor logs for the cause with "journalctl -u vipctl-monitor" or "kubectl -n vipctl logs deploy/vipctl".'
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#fastfailoverstuck
      - alert: VIPMonitorGone
        # Fires per cluster, because other monitors may still be running. Without a context label, no monitor has reported at all.
        expr: |
          (group by (context) (last_over_time(vipctl_look_failed[1w])) unless on (context) vipctl_look_failed)
            or on () absent(vipctl_look_failed)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Prometheus has received no vipctl monitor metrics{{ with $labels.context }} from cluster {{ . }}{{ end }} for more than 10m, so a VIP outage would go unnoticed
          description: 'Check whether the monitor is running with "systemctl status vipctl-monitor" or "kubectl -n vipctl get pods".'
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipmonitorgone
      - alert: VIPMonitorMissing
        # Compares with the daily median, so that a replaced pod is not counted twice.
        expr: count by (context) (vipctl_look_failed) < quantile_over_time(0.5, count by (context) (vipctl_look_failed)[1d:5m])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.context }} has had fewer monitors than usual for more than 10m ({{ $value }} running)
          description: 'Find and restart the missing monitor. Running monitors:{{ range $i, $m := query (printf "vipctl_look_failed{context=%q}" $labels.context) }}{{ if $i }},{{ end }} {{ $m.Labels.instance }}{{ end }}'
          runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipmonitormissing
