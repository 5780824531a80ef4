# promtool test rules deploy/alerts_test.yaml
rule_files: [vipctl/files/alerts.yaml]
evaluation_interval: 30s

tests:
  - name: a rolling reboot wakes nobody
    interval: 30s
    input_series:
      - {series: 'vipctl_look_failed{context="watched"}', values: '0x200'}
      - {series: 'vipctl_vip_answers{context="prod", vip="10.5.0.50"}', values: '1x120'}
      - {series: 'vipctl_vip_moves_total{context="prod", vip="10.5.0.50"}', values: '0x20 1x20 2x20 3x60'}
      - {series: 'vipctl_vip_outage_duration_seconds_count{context="prod", vip="10.5.0.50"}', values: '0x20 1x20 2x20 3x60'}
      - {series: 'vipctl_vip_outage_duration_seconds_bucket{context="prod", vip="10.5.0.50", le="5.0"}', values: '0x20 1x20 2x20 3x60'}
      - {series: 'vipctl_etcd_failures_tolerated{context="prod"}', values: '1x10 0x9 1x10 0x9 1x10 0x9 1x60'}
      - {series: 'vipctl_etcd_voters{context="prod"}', values: '3x120'}
      - {series: 'vipctl_check_status{context="prod", check="nodes-up"}', values: '0x10 3x9 0x10 3x9 0x10 3x9 0x60'}
      - {series: 'vipctl_last_look_timestamp_seconds{context="prod"}', values: '0+30x120'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 15m}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 30m}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 50m}

  - name: a crash of the owner takes as long as its lease
    interval: 30s
    input_series:
      - {series: 'vipctl_look_failed{context="watched"}', values: '0x200'}
      - {series: 'vipctl_vip_answers{context="prod", vip="10.5.0.50"}', values: '1x10 0x1 1x40'}
      - {series: 'vipctl_vip_outage_duration_seconds_count{context="prod", vip="10.5.0.50"}', values: '0x12 1x40'}
      - {series: 'vipctl_vip_outage_duration_seconds_bucket{context="prod", vip="10.5.0.50", le="5.0"}', values: '0x52'}
    alert_rule_test:
      - {eval_time: 10m, alertname: VIPDown}
      - eval_time: 10m
        alertname: VIPFailedOver
        exp_alerts:
          - exp_labels: {severity: info, context: prod, vip: 10.5.0.50}
            exp_annotations:
              summary: VIP 10.5.0.50 of cluster prod was down for more than 5s in the last 15m
              description: The VIP recovered, so no immediate action is required. Run "vipctl monitor report" for the time, duration and cause of the outage.
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipfailedover

  - name: the VIP moves again and again
    interval: 1m
    input_series:
      - {series: 'vipctl_look_failed{context="watched"}', values: '0x200'}
      - {series: 'vipctl_vip_moves_total{context="prod", vip="10.5.0.50"}', values: '0+1x30'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 20m
        exp_samples:
          - {labels: 'ALERTS{alertname="VIPMovesOften", alertstate="firing", context="prod", severity="warning", vip="10.5.0.50"}', value: 1}

  - name: the cluster cannot be looked at, or never could
    interval: 1m
    input_series:
      - {series: 'vipctl_look_failed{context="watched"}', values: '0x200'}
      - {series: 'vipctl_last_look_timestamp_seconds{context="prod"}', values: '60x40'}
      - {series: 'vipctl_look_failed{context="prod"}', values: '1x40'}
      - {series: 'vipctl_look_failed{context="new"}', values: '1x40'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - {labels: 'ALERTS{alertname="VIPNotWatched", alertstate="firing", context="prod", severity="warning"}', value: 1}
          - {labels: 'ALERTS{alertname="VIPNotWatched", alertstate="firing", context="new", severity="warning"}', value: 1}

  - name: fast failover cannot act
    interval: 1m
    input_series:
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x40'}
      - {series: 'vipctl_fast_failover_ready{context="prod"}', values: '1x9 0x30'}
      - {series: 'vipctl_look_failed{context="well"}', values: '0x40'}
      - {series: 'vipctl_fast_failover_ready{context="well"}', values: '1x40'}
      - {series: 'vipctl_look_failed{context="lost"}', values: '0x40'}
      - {series: 'vipctl_fast_failover_ready{context="lost"}', values: '0x40'}
      - {series: 'vipctl_etcd_healthy_voters{context="lost"}', values: '1x40'}
      - {series: 'vipctl_etcd_quorum{context="lost"}', values: '2x40'}
    alert_rule_test:
      - eval_time: 20m
        alertname: FastFailoverStuck
        exp_alerts:
          - exp_labels: {context: prod, severity: warning}
            exp_annotations:
              summary: Fast failover has been unavailable in cluster prod for more than 5m, so a crash of the VIP owner would cause about a minute of downtime
              description: 'Check the monitor logs for the cause with "journalctl -u vipctl-monitor" or "kubectl -n vipctl logs deploy/vipctl".'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#fastfailoverstuck
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 9m, exp_samples: [{labels: 'ALERTS{alertname="EtcdLostMajority", alertstate="firing", context="lost", severity="critical"}', value: 1}]}

  - name: the monitor is gone
    interval: 1m
    input_series:
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x5 stale'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 30m
        exp_samples:
          - {labels: 'ALERTS{alertname="VIPMonitorGone", alertstate="firing", context="prod", severity="warning"}', value: 1}

  - name: the monitor of one cluster is gone, and that of another runs
    interval: 5m
    input_series:
      - {series: 'vipctl_look_failed{context="prod", instance="a:9633"}', values: '0x20 stale'}
      - {series: 'vipctl_look_failed{context="test", instance="b:9633"}', values: '0x3000'}
    alert_rule_test:
      - eval_time: 3h
        alertname: VIPMonitorGone
        exp_alerts:
          - exp_labels: {context: prod, severity: warning}
            exp_annotations:
              summary: Prometheus has received no vipctl monitor metrics from cluster prod for more than 10m, so a VIP outage would go unnoticed
              description: 'Check whether the monitor is running with "systemctl status vipctl-monitor" or "kubectl -n vipctl get pods".'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipmonitorgone
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 100m}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 6d, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 8d}

  - name: there never was a monitor
    interval: 1m
    input_series:
      - {series: 'up{job="other"}', values: '1x40'}
    alert_rule_test:
      - eval_time: 30m
        alertname: VIPMonitorGone
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Prometheus has received no vipctl monitor metrics for more than 10m, so a VIP outage would go unnoticed
              description: 'Check whether the monitor is running with "systemctl status vipctl-monitor" or "kubectl -n vipctl get pods".'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipmonitorgone

  - name: the kube-apiserver is killed six times within a minute
    interval: 30s
    input_series:
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x200'}
      - {series: 'vipctl_vip_answers{context="prod", vip="10.5.0.50"}', values: '1x200'}
      - {series: 'vipctl_vip_owner{context="prod", node="cp-3", vip="10.5.0.50"}', values: '1x200'}
      - {series: 'vipctl_vip_moves_total{context="prod", vip="10.5.0.50"}', values: '0x200'}
      - {series: 'vipctl_vip_outage_duration_seconds_count{context="prod", vip="10.5.0.50"}', values: '0x20 3 6x170'}
      - {series: 'vipctl_vip_outage_duration_seconds_sum{context="prod", vip="10.5.0.50"}', values: '0x20 3.911 8.461x170'}
    alert_rule_test:
      - eval_time: 15m
        alertname: VIPGoneOften
        exp_alerts:
          - exp_labels: {severity: warning, context: prod, vip: 10.5.0.50}
            exp_annotations:
              summary: VIP 10.5.0.50 of cluster prod went down repeatedly in the last hour
              description: 'Run "vipctl monitor report" on the monitor host to see the cause of each outage. Current owner: cp-3'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipgoneoften
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!="VIPGoneOften"}', eval_time: 15m}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 80m}

  - name: one of two monitors is gone, and a pod was replaced
    interval: 5m
    input_series:
      - {series: 'vipctl_look_failed{context="prod", instance="outside:9633"}', values: '0x50 stale'}
      - {series: 'vipctl_look_failed{context="prod", instance="10.244.0.7:9633"}', values: '0x20 stale'}
      - {series: 'vipctl_look_failed{context="prod", instance="10.244.0.9:9633"}', values: '_x19 0x100'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 200m}
      - expr: ALERTS{alertstate="firing"}
        eval_time: 300m
        exp_samples:
          - {labels: 'ALERTS{alertname="VIPMonitorMissing", alertstate="firing", context="prod", severity="warning"}', value: 1}

  # The metrics of what follows are those of a monitor in the lab, before and during a fault.

  - name: the kube-apiserver of the owner hangs
    interval: 30s
    input_series:
      - {series: 'vipctl_etcd_failures_tolerated{context="prod"}', values: '1x80'}
      - {series: 'vipctl_etcd_healthy_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_etcd_quorum{context="prod"}', values: '2x80'}
      - {series: 'vipctl_etcd_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x80'}
      - {series: 'vipctl_problem{check="apiserver-ready",context="prod",node="cp-3",severity="fail"}', values: '_x9 1x70'}
      - {series: 'vipctl_vip_answers{context="prod",vip="10.5.0.50"}', values: '1x9 0x70'}
      - {series: 'vipctl_vip_owner{context="prod",node="cp-3",vip="10.5.0.50"}', values: '1x80'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VIPDown
        exp_alerts:
          - exp_labels: {vip: 10.5.0.50, context: prod, severity: critical}
            exp_annotations:
              summary: The Kubernetes API of cluster prod has been unreachable at VIP 10.5.0.50 for more than 90s
              description: 'Run "vipctl doctor" for the cause and the fix. Failed checks: apiserver-ready (cp-3)'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipdown
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!="VIPDown"}', eval_time: 20m}

  - name: two members of etcd are gone
    interval: 30s
    input_series:
      - {series: 'vipctl_etcd_failures_tolerated{context="prod"}', values: '1x9 0x70'}
      - {series: 'vipctl_etcd_healthy_voters{context="prod"}', values: '3x9 0x70'}
      - {series: 'vipctl_etcd_quorum{context="prod"}', values: '2x80'}
      - {series: 'vipctl_etcd_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x80'}
      - {series: 'vipctl_problem{check="etcd-voters-healthy",context="prod",node="cp-1",severity="fail"}', values: '_x9 1x70'}
      - {series: 'vipctl_problem{check="nodes-answer",context="prod",node="cp-2",severity="fail"}', values: '_x9 1x70'}
      - {series: 'vipctl_vip_answers{context="prod",vip="10.5.0.50"}', values: '1x9 0x70'}
      - {series: 'vipctl_vip_owner{context="prod",node="cp-3",vip="10.5.0.50"}', values: '1x9 stale'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!="VIPDown"}', eval_time: 20m}

  - name: two members of etcd are gone, and the kube-apiserver of the owner still answers with 401
    interval: 30s
    input_series:
      - {series: 'vipctl_etcd_failures_tolerated{context="prod"}', values: '1x9 0x70'}
      - {series: 'vipctl_etcd_healthy_voters{context="prod"}', values: '3x9 0x70'}
      - {series: 'vipctl_etcd_quorum{context="prod"}', values: '2x80'}
      - {series: 'vipctl_etcd_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x80'}
      - {series: 'vipctl_problem{check="etcd-voters-healthy",context="prod",node="cp-1",severity="fail"}', values: '_x9 1x70'}
      - {series: 'vipctl_problem{check="nodes-answer",context="prod",node="cp-2",severity="fail"}', values: '_x9 1x70'}
      - {series: 'vipctl_vip_answers{context="prod",vip="10.5.0.50"}', values: '1x80'}
      - {series: 'vipctl_vip_owner{context="prod",node="cp-3",vip="10.5.0.50"}', values: '1x9 stale'}
    alert_rule_test:
      - eval_time: 20m
        alertname: EtcdLostMajority
        exp_alerts:
          - exp_labels: {context: prod, severity: critical}
            exp_annotations:
              summary: etcd in cluster prod has had no quorum for more than 90s and rejects all writes. Do not reboot any running control plane node
              description: 'Run "vipctl doctor" for the cause and the fix. Failed checks: etcd-voters-healthy (cp-1), nodes-answer (cp-2)'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#etcdlostmajority
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!="EtcdLostMajority"}', eval_time: 20m}

  - name: a second node has the VIP
    interval: 30s
    input_series:
      - {series: 'vipctl_etcd_failures_tolerated{context="prod"}', values: '1x80'}
      - {series: 'vipctl_etcd_healthy_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_etcd_quorum{context="prod"}', values: '2x80'}
      - {series: 'vipctl_etcd_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x80'}
      - {series: 'vipctl_problem{check="vip-one-owner",context="prod",node="cp-2",severity="fail"}', values: '_x9 1x70'}
      - {series: 'vipctl_vip_answers{context="prod",vip="10.5.0.50"}', values: '1x80'}
      - {series: 'vipctl_vip_owner{context="prod",node="cp-3",vip="10.5.0.50"}', values: '1x80'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VIPDisputed
        exp_alerts:
          - exp_labels: {check: vip-one-owner, context: prod, severity: critical}
            exp_annotations:
              summary: Multiple hosts have claimed the VIP of cluster prod for more than 2m, so requests may reach the wrong host
              description: 'Run "vipctl doctor" for the cause and the fix. Failed checks: vip-one-owner (cp-2)'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipdisputed
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!="VIPDisputed"}', eval_time: 20m}

  - name: another host answers for the VIP
    interval: 30s
    input_series:
      - {series: 'vipctl_etcd_failures_tolerated{context="prod"}', values: '1x80'}
      - {series: 'vipctl_etcd_healthy_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_etcd_quorum{context="prod"}', values: '2x80'}
      - {series: 'vipctl_etcd_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x80'}
      - {series: 'vipctl_problem{check="vip-witnesses-agree",context="prod",node="cp-3",severity="fail"}', values: '_x9 1x70'}
      - {series: 'vipctl_vip_answers{context="prod",vip="10.5.0.50"}', values: '1x80'}
      - {series: 'vipctl_vip_owner{context="prod",node="cp-3",vip="10.5.0.50"}', values: '1x80'}
    alert_rule_test:
      - eval_time: 20m
        alertname: VIPDisputed
        exp_alerts:
          - exp_labels: {check: vip-witnesses-agree, context: prod, severity: critical}
            exp_annotations:
              summary: Multiple hosts have claimed the VIP of cluster prod for more than 2m, so requests may reach the wrong host
              description: 'Run "vipctl doctor" for the cause and the fix. Failed checks: vip-witnesses-agree (cp-3)'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#vipdisputed
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!="VIPDisputed"}', eval_time: 20m}

  - name: a node is off
    interval: 30s
    input_series:
      - {series: 'vipctl_etcd_failures_tolerated{context="prod"}', values: '1x9 0x70'}
      - {series: 'vipctl_etcd_healthy_voters{context="prod"}', values: '3x9 2x70'}
      - {series: 'vipctl_etcd_quorum{context="prod"}', values: '2x80'}
      - {series: 'vipctl_etcd_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x80'}
      - {series: 'vipctl_problem{check="nodes-answer",context="prod",node="cp-2",severity="fail"}', values: '_x9 1x70'}
      - {series: 'vipctl_vip_answers{context="prod",vip="10.5.0.50"}', values: '1x80'}
      - {series: 'vipctl_vip_owner{context="prod",node="cp-3",vip="10.5.0.50"}', values: '1x9 stale'}
    alert_rule_test:
      - eval_time: 30m
        alertname: EtcdBearsNoFailure
        exp_alerts:
          - exp_labels: {context: prod, severity: warning}
            exp_annotations:
              summary: etcd in cluster prod has had no fault tolerance for more than 15m. Do not reboot any running control plane node
              description: 'Run "vipctl doctor" for the cause and the fix. Failed checks: nodes-answer (cp-2)'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/alerts.md#etcdbearsnofailure
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!="EtcdBearsNoFailure"}', eval_time: 30m}

  - name: etcd has no space
    interval: 30s
    input_series:
      - {series: 'vipctl_etcd_failures_tolerated{context="prod"}', values: '1x80'}
      - {series: 'vipctl_etcd_healthy_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_etcd_quorum{context="prod"}', values: '2x80'}
      - {series: 'vipctl_etcd_voters{context="prod"}', values: '3x80'}
      - {series: 'vipctl_look_failed{context="prod"}', values: '0x80'}
      - {series: 'vipctl_problem{check="etcd-alarms",context="prod",node="",severity="fail"}', values: '_x9 1x70'}
      - {series: 'vipctl_vip_answers{context="prod",vip="10.5.0.50"}', values: '1x80'}
      - {series: 'vipctl_vip_owner{context="prod",node="cp-3",vip="10.5.0.50"}', values: '1x9 stale'}
    alert_rule_test:
      - eval_time: 30m
        alertname: ControlPlaneCheckFails
        exp_alerts:
          - exp_labels: {check: etcd-alarms, context: prod, severity: warning}
            exp_annotations:
              summary: Check etcd-alarms has been failing in cluster prod for more than 15m
              description: 'Run "vipctl doctor" for the cause and the fix. Failed checks: etcd-alarms'
              runbook_url: https://github.com/vipctl/vipctl/blob/main/docs/checks.md#etcd-alarms
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing", alertname!="ControlPlaneCheckFails"}', eval_time: 30m}
