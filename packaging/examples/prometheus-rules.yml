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
  # An incident or a long run explains why a success is overdue, and has an alert of its own.
  - alert: BellwetherJobSuccessOverdue
    expr: >-
      max by (job, job_name) (time() - bellwether_job_success_due_timestamp_seconds) > 0
      unless on (job, job_name) bellwether_job_incidents
      unless on (job, job_name) bellwether_job_alerts_held
      unless on (job, job_name) bellwether_job_end_due_timestamp_seconds < time()
      unless on (job, job_name) bellwether_job_silenced_until_timestamp_seconds
      unless on (job, job_name) bellwether_job_callback
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.job_name }} has not succeeded in time, {{ $value | humanizeDuration }} late"}
  - alert: BellwetherJobFailing
    expr: >-
      max by (job, job_name) (bellwether_job_incidents{kind="failed"}) > 0
      unless on (job, job_name) bellwether_job_silenced_until_timestamp_seconds
      unless on (job, job_name) bellwether_job_callback
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.job_name }} has failed; see: bellwether why {{ $labels.job_name }}"}
  - alert: BellwetherJobRunningLong
    expr: >-
      max by (job, job_name) (time() - bellwether_job_end_due_timestamp_seconds) > 0
      unless on (job, job_name) bellwether_job_silenced_until_timestamp_seconds
      unless on (job, job_name) bellwether_job_callback
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.job_name }} runs much longer than it usually does"}
  - alert: BellwetherRunsUnaccounted
    expr: >-
      max by (job, job_name, outcome) (
        label_replace(bellwether_job_incidents{kind=~"missed|lost"}, "outcome", "$1", "kind", "(.*)")
      ) > 0
      unless on (job, job_name, outcome) label_replace(bellwether_job_alerts_held, "outcome", "missed", "", "")
      unless on (job, job_name) bellwether_job_silenced_until_timestamp_seconds
      unless on (job, job_name) bellwether_job_callback
    labels: {severity: warning}
    annotations: {summary: "A run of {{ $labels.job_name }} was {{ $labels.outcome }}; see: bellwether why {{ $labels.job_name }}"}
  # The four alerts above leave out the callbacks, so that one broken receiver is one alert.
  - alert: BellwetherCallbacksInTrouble
    expr: >-
      count by (job, receiver) (
        max by (job, job_name, receiver) (bellwether_job_callback)
        and on (job, job_name) (
          bellwether_job_incidents{kind!="missed"}
          or bellwether_job_end_due_timestamp_seconds < time()
          or (
            (bellwether_job_incidents or bellwether_job_success_due_timestamp_seconds < time())
            unless on (job, job_name) bellwether_job_alerts_held
          )
        )
        unless on (job, job_name) bellwether_job_silenced_until_timestamp_seconds
      )
    labels: {severity: warning}
    annotations: {summary: "{{ $value }} of the callbacks to {{ $labels.receiver }} failed, or are missed or late; see: bellwether status"}
  - alert: BellwetherNotReady
    expr: max by (instance, reason) (bellwether_not_ready) == 1
    for: 2m
    labels: {severity: warning}
    annotations: {summary: "{{ $labels.instance }}: {{ $labels.reason }}"}
  # A dead node has no metrics, so these come from the leader.
  - alert: BellwetherNodeFailed
    expr: >-
      max by (job) (bellwether_members{status="failed"}) > 0
      unless max by (job) (bellwether_members{status="failed"}) <= sum by (job) (bellwether_expected_absences)
    for: 1m
    labels: {severity: warning}
    annotations: {summary: "No response from {{ $value }} of the nodes; see: bellwether nodes"}
  - alert: BellwetherRedundancyLost
    expr: >-
      max by (job) (bellwether_voters{status="failed"}) > 0 and max by (job) (bellwether_failure_tolerance) == 0
      unless max by (job) (bellwether_voters{status="failed"}) <= max by (job) (bellwether_expected_absences{voter="true"})
    for: 1m
    labels: {severity: critical}
    annotations: {summary: "If another voter fails, nothing is started; see: bellwether voters"}
  - alert: BellwetherNotificationsUndelivered
    expr: >-
      max by (job) (time() - bellwether_oldest_notice_timestamp_seconds) > 300
      or sum by (job) (increase(bellwether_notices_total{result="failed"}[1h])) > 0
    labels: {severity: warning}
    annotations: {summary: "A notification could not be delivered; see the log of the leader"}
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
