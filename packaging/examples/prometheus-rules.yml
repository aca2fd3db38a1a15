# Alerts for Prometheus. They need no threshold for single jobs: the agent computes from the schedule
# and the last runs of each job when it is late. See docs/monitoring.md. The label job tells
# clusters apart, so give each one its own entry in scrape_configs.
groups:
- name: bellwether
  rules:
  - alert: BellwetherNotScheduling
    expr: >-
      absent_over_time(bellwether_leader[1d])
      or (count by (job) (count_over_time(bellwether_leader[1d])) unless on (job) bellwether_leader == 1)
      or max by (job) (time() - bellwether_next_due_timestamp_seconds) > 60
    for: 1m
    labels: {severity: critical}
    annotations: {summary: "Nothing is being started: no leader, or what is due is not decided"}
  - alert: BellwetherJobSuccessOverdue
    expr: >-
      max by (job, job_name) (time() - bellwether_job_success_due_timestamp_seconds) > 0
      unless on (job, job_name) bellwether_job_silenced_until_timestamp_seconds
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.job_name }} has not succeeded in time, {{ $value | humanizeDuration }} late"}
  # Also for a job that is never late, because it has no schedule.
  - alert: BellwetherJobFailing
    expr: >-
      max by (job, job_name) (bellwether_job_failures_in_a_row) > 0
      unless on (job, job_name) bellwether_job_silenced_until_timestamp_seconds
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.job_name }} has failed; failures in a row: {{ $value }}"}
  - alert: BellwetherJobRunningLong
    expr: >-
      max by (job, job_name) (time() - bellwether_job_end_due_timestamp_seconds) > 0
      unless on (job, job_name) bellwether_job_silenced_until_timestamp_seconds
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.job_name }} runs much longer than it usually does"}
  # A counter would not do: runs are missed when the leader dies, and the counter of the next leader
  # begins with them, so that increase() sees nothing.
  - alert: BellwetherRunsUnaccounted
    expr: time() - max by (job, outcome) (bellwether_last_run_timestamp_seconds{outcome=~"missed|lost"}) < 900
    labels: {severity: warning}
    annotations: {summary: "A run was {{ $labels.outcome }} in the last 15 minutes"}
  - alert: BellwetherNotReady
    expr: max by (instance, reason) (bellwether_not_ready) == 1
    for: 2m
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.instance }}: {{ $labels.reason }}"}
  # A dead node has no metrics, so these come from the leader.
  - alert: BellwetherNodeFailed
    expr: max by (job) (bellwether_members{status="failed"}) > 0
    for: 1m
    labels: {severity: warning}
    annotations: {summary: "No response from {{ $value }} of the nodes; see: bellwether nodes"}
  - alert: BellwetherRedundancyLost
    expr: max by (job) (bellwether_voters{status="failed"}) > 0 and max by (job) (bellwether_failure_tolerance) == 0
    for: 1m
    labels: {severity: critical}
    annotations: {summary: "If another voter fails, nothing is started; see: bellwether voters"}
  - alert: BellwetherNotificationsUndelivered
    expr: >-
      max by (job) (time() - bellwether_oldest_notice_timestamp_seconds) > 300
      or sum by (job) (increase(bellwether_notices_total{result="failed"}[1h])) > 0
    labels: {severity: warning}
    annotations: {summary: "A notification could not be delivered; see the log of the leader"}
  - alert: BellwetherJobFileInvalid
    expr: max by (instance) (bellwether_invalid_job_files) > 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: "A job file on {{ $labels.instance }} has an error; see there: bellwether status"}
  - alert: BellwetherStandingProblems
    expr: max by (job, kind) (bellwether_standing_problems) > 0
    for: 5m
    labels: {severity: warning}
    annotations: {summary: "There is a standing problem of the kind {{ $labels.kind }}; see: bellwether status"}
  # Lower the 14 days for certificates that are renewed later than that.
  - alert: BellwetherCertificateExpiring
    expr: min by (instance) (bellwether_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
    labels: {severity: warning}
    annotations: {summary: "The TLS certificate of {{ $labels.instance }} expires within 14 days; renew it and reload"}
