# Tests the alerts: promtool test rules prometheus-rules-test.yml
rule_files: [prometheus-rules.yml]
evaluation_interval: 15s
tests:
# The leader a dies after 5 minutes. b leads from minute 6 on and has recorded a missed run.
- interval: 15s
  input_series:
  - {series: 'bellwether_leader{instance="a"}', values: '1x20 0x40'}
  - {series: 'bellwether_leader{instance="b"}', values: '0x24 1x36'}
  - {series: 'bellwether_job_incidents{instance="b",job_name="sync",kind="missed"}', values: '_x24 1x36'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{instance="a",job_name="backup"}', values: '200x20 stale'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{instance="b",job_name="backup"}', values: '_x24 200x36'}
  # A silenced job has no alert.
  - {series: 'bellwether_job_success_due_timestamp_seconds{instance="a",job_name="known"}', values: '200x60'}
  - {series: 'bellwether_job_silenced_until_timestamp_seconds{instance="a",job_name="known"}', values: '9000x60'}
  alert_rule_test:
  - {eval_time: 6m30s, alertname: BellwetherNotScheduling}
  - {eval_time: 4m, alertname: BellwetherRunsUnaccounted}
  - eval_time: 8m
    alertname: BellwetherRunsUnaccounted
    exp_alerts: [{exp_labels: {severity: warning, job_name: sync, outcome: missed}, exp_annotations: {summary: "A run of sync was missed; see: bellwether why sync"}}]
  - {eval_time: 3m, alertname: BellwetherJobSuccessOverdue}
  # The alert has the same labels under each leader.
  - eval_time: 4m
    alertname: BellwetherJobSuccessOverdue
    exp_alerts: [{exp_labels: {severity: warning, job_name: backup}, exp_annotations: {summary: "backup has not succeeded in time, 40s late"}}]
  - eval_time: 8m
    alertname: BellwetherJobSuccessOverdue
    exp_alerts: [{exp_labels: {severity: warning, job_name: backup}, exp_annotations: {summary: "backup has not succeeded in time, 4m 40s late"}}]
# There is no leader from minute 2 on.
- interval: 15s
  input_series:
  - {series: 'bellwether_leader{instance="a"}', values: '1x7 0x40'}
  - {series: 'bellwether_not_ready{instance="a",reason="no_leader"}', values: '0x7 1x40'}
  - {series: 'bellwether_not_ready{instance="a",reason="clock"}', values: '0x47'}
  alert_rule_test:
  - {eval_time: 2m30s, alertname: BellwetherNotScheduling}
  - eval_time: 4m
    alertname: BellwetherNotScheduling
    exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {summary: "Nothing is being started: no leader, or what is due is not decided"}}]
  - {eval_time: 3m30s, alertname: BellwetherNotReady}
  - eval_time: 5m
    alertname: BellwetherNotReady
    exp_alerts: [{exp_labels: {severity: warning, instance: a, reason: no_leader}, exp_annotations: {summary: "a: no_leader"}}]
# There is a leader, but it does not decide what has been due since minute 2. A run takes too long.
- interval: 15s
  input_series:
  - {series: 'bellwether_leader{instance="a"}', values: '1x40'}
  - {series: 'bellwether_next_due_timestamp_seconds{instance="a"}', values: '120x40'}
  - {series: 'bellwether_job_end_due_timestamp_seconds{instance="a",job_name="sync"}', values: '_x4 300x20 stale'}
  alert_rule_test:
  - {eval_time: 3m, alertname: BellwetherNotScheduling}
  - eval_time: 5m
    alertname: BellwetherNotScheduling
    exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {summary: "Nothing is being started: no leader, or what is due is not decided"}}]
  - {eval_time: 4m, alertname: BellwetherJobRunningLong}
  - eval_time: 6m
    alertname: BellwetherJobRunningLong
    exp_alerts: [{exp_labels: {severity: warning, job_name: sync}, exp_annotations: {summary: "sync runs much longer than it usually does"}}]
  - {eval_time: 8m, alertname: BellwetherJobRunningLong}
# Of five voters, one restarts in minute 1, one fails in minute 3, and another in minute 6. Both are
# back in minute 9.
- interval: 15s
  input_series:
  - {series: 'bellwether_members{instance="a",status="failed"}', values: '0x3 1x1 0x5 1x11 2x11 0x8'}
  - {series: 'bellwether_members{instance="a",status="left"}', values: '1x44'}
  - {series: 'bellwether_voters{instance="a",status="failed"}', values: '0x3 1x1 0x5 1x11 2x11 0x8'}
  - {series: 'bellwether_failure_tolerance{instance="a"}', values: '2x3 1x1 2x5 1x11 0x11 2x8'}
  alert_rule_test:
  - {eval_time: 1m15s, alertname: BellwetherNodeFailed}
  - eval_time: 5m
    alertname: BellwetherNodeFailed
    exp_alerts: [{exp_labels: {severity: warning}, exp_annotations: {summary: "No response from 1 of the nodes; see: bellwether nodes"}}]
  - {eval_time: 5m, alertname: BellwetherRedundancyLost}
  - eval_time: 8m
    alertname: BellwetherRedundancyLost
    exp_alerts: [{exp_labels: {severity: critical}, exp_annotations: {summary: "If another voter fails, nothing is started; see: bellwether voters"}}]
  - {eval_time: 10m, alertname: BellwetherNodeFailed}
  - {eval_time: 10m, alertname: BellwetherRedundancyLost}
# A single server has no redundancy to lose. A notification of minute 1 is delivered in minute 8,
# and another is given up in minute 12.
- interval: 15s
  input_series:
  - {series: 'bellwether_voters{instance="a",status="failed"}', values: '0x60'}
  - {series: 'bellwether_failure_tolerance{instance="a"}', values: '0x60'}
  - {series: 'bellwether_oldest_notice_timestamp_seconds{instance="a"}', values: '_x4 60x27 stale'}
  - {series: 'bellwether_notices_total{instance="a",result="failed"}', values: '0x47 1x12'}
  alert_rule_test:
  - {eval_time: 5m, alertname: BellwetherRedundancyLost}
  - {eval_time: 5m, alertname: BellwetherNotificationsUndelivered}
  - eval_time: 7m
    alertname: BellwetherNotificationsUndelivered
    exp_alerts: &undelivered [{exp_labels: {severity: warning}, exp_annotations: {summary: "A notification could not be delivered; see the log of the leader"}}]
  - {eval_time: 10m, alertname: BellwetherNotificationsUndelivered}
  - {eval_time: 14m, alertname: BellwetherNotificationsUndelivered, exp_alerts: *undelivered}
# A certificate has 14 days left in minute 5, and is renewed in minute 10.
- interval: 15s
  input_series:
  - {series: 'bellwether_certificate_expiry_timestamp_seconds{instance="a"}', values: '1209900x39 7776000x20'}
  alert_rule_test:
  - {eval_time: 4m, alertname: BellwetherCertificateExpiring}
  - eval_time: 7m
    alertname: BellwetherCertificateExpiring
    exp_alerts: [{exp_labels: {severity: warning, instance: a}, exp_annotations: {summary: "The TLS certificate of a expires within 14 days; renew it and reload"}}]
  - {eval_time: 12m, alertname: BellwetherCertificateExpiring}
# The leader of one cluster does not hide that another one has none, or is down.
- interval: 15s
  input_series:
  - {series: 'bellwether_leader{job="staging"}', values: '1x40'}
  - {series: 'bellwether_leader{job="east"}', values: '0x40'}
  - {series: 'bellwether_leader{job="west"}', values: '1x4 stale'}
  alert_rule_test:
  - eval_time: 9m
    alertname: BellwetherNotScheduling
    exp_alerts:
    - {exp_labels: {severity: critical, job: east}, exp_annotations: {summary: "Nothing is being started: no leader, or what is due is not decided"}}
    - {exp_labels: {severity: critical, job: west}, exp_annotations: {summary: "Nothing is being started: no leader, or what is due is not decided"}}
# A dependent job fails twice, and is then acknowledged or disabled.
- interval: 15s
  input_series:
  - {series: 'bellwether_job_failures_in_a_row{instance="a",job_name="upload"}', values: '0x3 1x3 2x12'}
  - {series: 'bellwether_job_incidents{instance="a",job_name="upload",kind="failed"}', values: '_x4 1x7 stale'}
  - {series: 'bellwether_job_incidents{instance="a",job_name="known",kind="failed"}', values: '5x20'}
  - {series: 'bellwether_job_silenced_until_timestamp_seconds{instance="a",job_name="known"}', values: '9000x20'}
  alert_rule_test:
  - {eval_time: 30s, alertname: BellwetherJobFailing}
  - eval_time: 2m30s
    alertname: BellwetherJobFailing
    exp_alerts: [{exp_labels: {severity: warning, job_name: upload}, exp_annotations: {summary: "upload has failed; see: bellwether why upload"}}]
  - {eval_time: 4m, alertname: BellwetherJobFailing}
# Each overdue job has one alert, which time does not end. e is silenced, and the run of f is not long.
- interval: 1m
  input_series:
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="a"}', values: '60x30'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="b"}', values: '60x30'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="c"}', values: '60x30'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="d"}', values: '60x30'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="e"}', values: '60x30'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="f"}', values: '60x30'}
  - {series: 'bellwether_job_incidents{job_name="a",kind="failed"}', values: '1x30'}
  - {series: 'bellwether_job_incidents{job_name="b",kind="lost"}', values: '1x30'}
  - {series: 'bellwether_job_incidents{job_name="c",kind="missed"}', values: '1x30'}
  - {series: 'bellwether_job_incidents{job_name="e",kind="missed"}', values: '1x30'}
  - {series: 'bellwether_job_end_due_timestamp_seconds{job_name="d"}', values: '60x30'}
  - {series: 'bellwether_job_end_due_timestamp_seconds{job_name="f"}', values: '9000x30'}
  - {series: 'bellwether_job_silenced_until_timestamp_seconds{job_name="e"}', values: '9000x30'}
  promql_expr_test:
  - expr: count by (alertname, job_name) (ALERTS{job_name!=""})
    eval_time: 30m
    exp_samples:
    - {labels: '{alertname="BellwetherJobFailing",job_name="a"}', value: 1}
    - {labels: '{alertname="BellwetherRunsUnaccounted",job_name="b"}', value: 1}
    - {labels: '{alertname="BellwetherRunsUnaccounted",job_name="c"}', value: 1}
    - {labels: '{alertname="BellwetherJobRunningLong",job_name="d"}', value: 1}
    - {labels: '{alertname="BellwetherJobSuccessOverdue",job_name="f"}', value: 1}
# Each callback to the shop has another problem, and a second node serves the first one too. Those to
# the bank are silenced, held, or not due yet. The failure of a job keeps its own alert.
- interval: 1m
  input_series:
  - {series: 'bellwether_job_callback{job_name="a",receiver="https://shop"}', values: '1x9'}
  - {series: 'bellwether_job_callback{job_name="b",receiver="https://shop"}', values: '1x9'}
  - {series: 'bellwether_job_callback{job_name="c",receiver="https://shop"}', values: '1x9'}
  - {series: 'bellwether_job_callback{job_name="d",receiver="https://shop"}', values: '1x9'}
  - {series: 'bellwether_job_callback{job_name="e",receiver="https://shop"}', values: '1x9'}
  - {series: 'bellwether_job_callback{instance="b",job_name="a",receiver="https://shop"}', values: '1x9'}
  - {series: 'bellwether_job_callback{job_name="f",receiver="https://bank"}', values: '1x9'}
  - {series: 'bellwether_job_callback{job_name="g",receiver="https://bank"}', values: '1x9'}
  - {series: 'bellwether_job_callback{job_name="h",receiver="https://bank"}', values: '1x9'}
  - {series: 'bellwether_job_incidents{job_name="a",kind="failed"}', values: '1x9'}
  - {series: 'bellwether_job_incidents{job_name="b",kind="lost"}', values: '1x9'}
  - {series: 'bellwether_job_incidents{job_name="c",kind="missed"}', values: '1x9'}
  - {series: 'bellwether_job_incidents{job_name="f",kind="failed"}', values: '1x9'}
  - {series: 'bellwether_job_incidents{job_name="g",kind="missed"}', values: '1x9'}
  - {series: 'bellwether_job_incidents{job_name="backup",kind="failed"}', values: '1x9'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="a"}', values: '60x9'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="d"}', values: '60x9'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="g"}', values: '60x9'}
  - {series: 'bellwether_job_success_due_timestamp_seconds{job_name="h"}', values: '9000x9'}
  - {series: 'bellwether_job_end_due_timestamp_seconds{job_name="e"}', values: '60x9'}
  - {series: 'bellwether_job_silenced_until_timestamp_seconds{job_name="f"}', values: '9000x9'}
  - {series: 'bellwether_job_alerts_held{job_name="g"}', values: '1x9'}
  alert_rule_test:
  - eval_time: 5m
    alertname: BellwetherCallbacksInTrouble
    exp_alerts: [{exp_labels: {severity: warning, receiver: "https://shop"}, exp_annotations: {summary: "5 of the callbacks to https://shop failed, or are missed or late; see: bellwether status"}}]
  promql_expr_test:
  - expr: count by (alertname, job_name) (ALERTS{job_name!=""})
    eval_time: 5m
    exp_samples: [{labels: '{alertname="BellwetherJobFailing",job_name="backup"}', value: 1}]
# A user is missing in a policy for eight minutes.
- interval: 1m
  input_series:
  - {series: 'bellwether_standing_problems{kind="user_refused"}', values: '_ 1x7 stale'}
  alert_rule_test:
  - {eval_time: 4m, alertname: BellwetherStandingProblems}
  - eval_time: 7m
    alertname: BellwetherStandingProblems
    exp_alerts: [{exp_labels: {severity: warning, kind: user_refused}, exp_annotations: {summary: "There is a standing problem of the kind user_refused; see: bellwether status"}}]
  - {eval_time: 12m, alertname: BellwetherStandingProblems}
# A voter has announced its stop, and is still away when its grace ends after ten minutes.
- interval: 1m
  input_series:
  - {series: 'bellwether_members{status="failed"}', values: '1x15'}
  - {series: 'bellwether_voters{status="failed"}', values: '1x15'}
  - {series: 'bellwether_failure_tolerance', values: '0x15'}
  - {series: 'bellwether_expected_absences{voter="true"}', values: '1x9 0x5'}
  - {series: 'bellwether_job_incidents{job_name="sync",kind="missed"}', values: '1x15'}
  - {series: 'bellwether_job_alerts_held{job_name="sync"}', values: '1x9 stale'}
  promql_expr_test:
  - {eval_time: 9m, expr: 'ALERTS{alertname!="BellwetherNotScheduling"}'}
  - eval_time: 12m
    expr: count(ALERTS{alertname!="BellwetherNotScheduling",alertstate="firing"})
    exp_samples: [{value: 3}]
