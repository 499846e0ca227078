# Alert rules for Prometheus. The masters of one cluster have the same labels but for `instance`; jobs are named mesos...
# The runbooks are below /usr/share/doc/mesos. A rule that covers several findings names their
# index, where the label `finding` selects the runbook.
groups:
  - name: mesos
    rules:
      - alert: MesosDaemonDown
        expr: up{job=~"mesos.*"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
          runbook: docs/runbooks/daemon-down.md
      - alert: MesosNoLeader
        # Dead masters have no series: a cluster counts for a day after its last sample, and for good if it is the only one.
        expr: >-
          (max without (instance) (max_over_time(mesos_master_elected[1d])) unless max without (instance) (mesos_master_elected) == 1)
          or (absent_over_time(mesos_master_elected[1d]) and on () up{job=~"mesos.*"} == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No master leads. Tasks keep running, but none can start. Check ZooKeeper and the quorum."
          runbook: docs/runbooks/no-leader.md
      - alert: MesosQuorumLost
        expr: sum without (instance) (mesos_registrar_log_recovered) < max without (instance) (mesos_registrar_log_quorum)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Fewer masters vote than the quorum. Run mesos doctor."
          runbook: docs/runbooks/no-leader.md
      - alert: MesosSeveralLeaders
        expr: sum without (instance) (mesos_master_elected) > 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Several masters lead. Compare their --zk."
          runbook: docs/runbooks/quorum-wrong.md
      - alert: MesosDaemonRestarts
        expr: changes(process_start_time_seconds[30m]) > 2 and on (instance) mesos_build_info
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps restarting. Look for EXIT in its log."
          runbook: docs/runbooks/daemon-down.md
      - alert: MesosReplicaNotRecovered
        expr: mesos_registrar_log_recovered == 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The replica of {{ $labels.instance }} does not count for the quorum."
          runbook: docs/runbooks/master-missing.md
      - alert: MesosMasterBacklog
        expr: mesos_master_event_queue_messages > 500
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Messages pile up in {{ $labels.instance }}. Find the framework that sends most."
          runbook: docs/runbooks/master-slow.md
      - alert: MesosAgentsUnreachable
        expr: increase(mesos_master_slave_unreachable_completed[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "Agents have become unreachable. The leader's log names them."
          runbook: docs/runbooks/agent-lost.md
      - alert: MesosAgentNotRegistered
        expr: mesos_slave_registered == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not registered with a master."
          runbook: docs/runbooks/agent-refused.md
      - alert: MesosTasksLost
        expr: increase(mesos_master_task_states_exit_total{state=~"lost|dropped|gone"}[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "Tasks end as {{ $labels.state }}."
          runbook: docs/runbooks/task-fails.md
      - alert: MesosLaunchesFail
        expr: increase(mesos_slave_container_launch_errors[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "Containers fail to start on {{ $labels.instance }}. Its log has the reasons."
          runbook: docs/runbooks/launches-fail.md
      - alert: MesosAgentsInTrouble
        expr: mesos_master_findings{finding=~"agents_refused|agents_unresponsive|agents_flapping|launches_failing"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} agents have the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      - alert: MesosFrameworkDisconnected
        expr: mesos_master_findings{finding="frameworks_disconnected"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A scheduler with running tasks is disconnected. mesos doctor shows when its tasks are killed."
          runbook: docs/runbooks/scheduler-disconnected.md
      - alert: MesosWorkOverdue
        expr: mesos_master_findings{finding=~"kills_overdue|launches_overdue|drains_overdue|services_unhealthy|launches_rejected"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks, services, frameworks or agents have the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      - alert: MesosWorkFailing
        expr: mesos_master_findings{finding=~"crash_loop|work_stalled|service_updates_stuck|updates_unacknowledged"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} services or frameworks have the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      # Without `instance`, these rules keep their state when another master leads.
      - alert: MesosServiceDown
        expr: max without (instance) (mesos_service_replicas_wanted > 0 and mesos_service_replicas_healthy == 0)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The service {{ $labels.service }} has no healthy replica. Run mesos service show."
          runbook: docs/runbooks/service-unhealthy.md
      - alert: MesosServiceShort
        expr: max without (instance) (mesos_service_replicas_wanted - (mesos_service_replicas_healthy > 0)) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The service {{ $labels.service }} lacks {{ $value }} healthy replicas. Run mesos service show."
          runbook: docs/runbooks/service-unhealthy.md
      - alert: MesosTargetsInvalid
        expr: max without (instance) (mesos_service_targets_invalid) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} tasks of {{ $labels.service }} are not scraped, because of their label {{ $labels.label }}."
          runbook: docs/runbooks/service-unhealthy.md
      # The job of the guide. A list of targets that is no longer renewed ends here too.
      - alert: MesosTargetDown
        expr: up{job="services"} == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The replica of {{ $labels.service }} at {{ $labels.instance }} does not answer scrapes."
          runbook: docs/runbooks/service-unhealthy.md
      - alert: MesosJobFailed
        expr: mesos_master_findings{finding="jobs_failed"} > 0
        labels: {severity: warning}
        annotations:
          summary: "The last run of {{ $value }} recurring jobs did not succeed. Run mesos doctor."
          runbook: docs/runbooks/job-failed.md
      - alert: MesosJobMissed
        expr: mesos_master_findings{finding="jobs_missed"} > 0
        labels: {severity: warning}
        annotations:
          summary: "Recurring jobs have missed a run. Run mesos doctor."
          runbook: docs/runbooks/job-failed.md
      - alert: MesosJobUnknown
        # A new leader does not know an idle job whose scheduler is down, so doctor cannot report it.
        expr: >-
          (time() - (last_over_time((max without (instance) (mesos_job_next_run_time_seconds))[8d:1m]) > 0) > 300)
          unless max without (instance) (mesos_job_next_run_time_seconds)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The job {{ $labels.service }} is overdue, and no master knows it. Start its mesos run --file."
          runbook: docs/runbooks/job-failed.md
      - alert: MesosProxyNoServer
        expr: mesos_proxy_servers == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The proxy {{ $labels.instance }} has no server for {{ $labels.route }}. Its /status says why."
          runbook: docs/runbooks/proxy-returns-503.md
      - alert: MesosProxyErrors
        expr: >-
          sum without (instance) (rate(mesos_proxy_errors_total[5m]))
          / sum without (instance, code) (rate(mesos_proxy_requests_total[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.service }} fail."
          runbook: docs/runbooks/proxy-returns-503.md
      - alert: MesosProxyCutOff
        expr: mesos_proxy_master_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The proxy {{ $labels.instance }} follows no master, so it gets no new replicas. Its log has the cause."
          runbook: docs/runbooks/proxy-returns-503.md
      - alert: MesosSchedulersInTrouble
        expr: mesos_master_findings{finding=~"schedulers_refused|frameworks_removed|frameworks_flapping"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} frameworks have the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      - alert: MesosOffersWithheld
        expr: mesos_master_findings{finding=~"offers_blocked|frameworks_starved|quota_too_low|quota_unmet"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} frameworks or roles have the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      - alert: MesosDataAtRisk
        expr: mesos_master_findings{finding=~"volumes_unmounted|disk_read_only|work_dir_replaced"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      - alert: MesosMastersInTrouble
        expr: mesos_master_findings{finding=~"zookeeper_unreachable|no_leader|quorum_lost|quorum_wrong|masters_missing|masters_unreachable"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The masters have the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      - alert: MesosMachinesInTrouble
        expr: mesos_master_findings{finding=~"dead_agents|agent_id_changed|disk_filling|data_disk_failing|volumes_undeleted|volumes_unused|volumes_unwritable|docker_down|gpus_unusable|maintenance_due|credentials_without_secret"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Machines have the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      # These four also have warnings from the daemons' own series. This rule covers daemons that are not scraped.
      - alert: MesosDaemonFinding
        expr: mesos_master_findings{finding=~"containers_stuck|descriptors_exhausted|plugins_down|clock_skew|certificate_expiring"} > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "Daemons have the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      - alert: MesosConfigurationFinding
        expr: mesos_master_findings{finding=~"version_skew|agent_proxy_differs|hosts_unmatched|agents_unused|offers_hoarded|subroles_outside_quota|reservations_unusable|volumes_unusable"} > 0
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "The cluster has the finding {{ $labels.finding }}. Run mesos doctor."
          runbook: docs/runbooks/README.md
      # The agent's own series is current, and does not depend on the masters' release.
      - alert: MesosAgentFault
        expr: mesos_fault_duration_seconds{finding=~"disk_read_only|data_disk_failing|volumes_undeleted|docker_down|agent_id_changed"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has had {{ $labels.finding }} for {{ $value | humanizeDuration }}. Its log has the cause."
          runbook: docs/runbooks/README.md
      - alert: MesosContainersStuck
        expr: mesos_containers_stuck > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} containers on {{ $labels.instance }} are blocked. mesos doctor shows what they wait for."
          runbook: docs/runbooks/task-stuck.md
      - alert: MesosMasterBehind
        expr: mesos_master_findings{finding="master_behind"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Inputs wait for 10 s or more in {{ $labels.instance }}."
          runbook: docs/runbooks/master-slow.md
      - alert: MesosPluginFailing
        expr: mesos_plugins_failing > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A plug-in of {{ $labels.instance }} is down, restarts or misses deadlines. mesos doctor names it."
          runbook: docs/runbooks/plugin-failing.md
      - alert: MesosClockSkew
        # A sample has the time at which its scrape began, and a scrape may take 10 s.
        expr: abs(mesos_time_seconds - timestamp(mesos_time_seconds)) > 15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from that of Prometheus."
          runbook: docs/runbooks/clock-skew.md
      - alert: MesosClusterFull
        expr: mesos_master_cpus_percent > 0.9 or mesos_master_mem_percent > 0.9 or mesos_master_disk_percent > 0.9
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "More than 90 % of the processors, memory or disk are allocated."
          runbook: docs/runbooks/nothing-starts.md
      - alert: MesosRoleAtLimit
        expr: mesos_allocator_mesos_quota_consumed_with_subroles / mesos_allocator_mesos_quota_limit > 0.95
        for: 30m
        labels: {severity: info}
        annotations:
          summary: "The role {{ $labels.role }} is at its limit of {{ $labels.resource }}."
          runbook: docs/runbooks/nothing-starts.md
      - alert: MesosAgentDiskFull
        expr: mesos_slave_executor_directory_max_allowed_age_secs == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The work directory of {{ $labels.instance }} is so full that no ended sandbox is kept."
          runbook: docs/runbooks/disk-full.md
      - alert: MesosFewDescriptors
        expr: process_open_fds / process_max_fds > 0.8 and on (instance) mesos_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of file descriptors."
          runbook: docs/runbooks/few-descriptors.md
      - alert: MesosReloadFailed
        expr: mesos_config_last_reload_successful == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused a file at SIGHUP, and may not start with it."
          runbook: docs/runbooks/reload-failed.md
      - alert: MesosCertificateExpiring
        expr: mesos_tls_certificate_expiry_time_seconds - time() < 14 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }}, or a CA above it, expires within 14 days. Renew it and send SIGHUP."
          runbook: docs/runbooks/certificate-expiring.md
      - alert: MesosLogLinesLost
        expr: increase(mesos_log_lines_lost_total[15m]) > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} loses log lines. Check its disk and syslog."
          runbook: docs/runbooks/log-lines-lost.md
