# Each runbook_url is a path in klamm's repository. docs/operate/monitoring.md shows how to turn them into web links.
groups:
  - name: klamm
    rules:
      - alert: KlammDown
        # Under any job name, a target is klamm if it has had a metric that only klamm has. A pod may have another address
        # since. The alert's own series keeps it firing after that day.
        expr: |
          up{job="klamm", optional=""} == 0
            or (up == 0 and on (job, instance) last_over_time(kafka_log_store_live_bytes[1d]))
            or (up{pod!=""} == 0 and on (job, namespace, pod) last_over_time(kafka_log_store_live_bytes[1d]))
            or (up == 0 and on (job, instance) ALERTS{alertname="KlammDown"})
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped"
          runbook_url: docs/operate/runbook.md#klammdown
      - alert: KlammTargetsGone
        # A pod that cannot be scheduled is no target, and so is never down.
        expr: group by (job, namespace) (last_over_time(kafka_log_store_live_bytes[1d])) unless on (job, namespace) up
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "the job {{ $labels.job }} has no node left to scrape"
          runbook_url: docs/operate/runbook.md#klammtargetsgone
      - alert: KlammNodeProblem
        # Every kind that has no alert of its own. The severity is that of the series.
        expr: |
          klamm_problems{
            kind!~"offline_partitions|node_down|under_replicated|under_min_isr|failed_followers|unclean_election",
            kind!~"store_failure|lost_synced_writes|write_stall|truncated_records|stray_logs",
            kind!~"certificate_expiring|certificate_expired|acl_dry_run|tiered_storage_failure",
            kind!~"single_point_of_failure|few_voters|few_internal_replicas"
          } > 0
        for: 5m
        annotations:
          summary: "{{ $labels.instance }} reports the problem {{ $labels.kind }}: klamm doctor has the cause and the fix"
          runbook_url: docs/operate/runbook.md#klammnodeproblem
      - alert: KlammSinglePointOfFailure
        expr: max by (job, namespace, kind) (klamm_problems{kind=~"single_point_of_failure|few_voters|few_internal_replicas"}) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "losing one node could lose records or stop writes ({{ $labels.kind }}): klamm doctor has the details"
          runbook_url: docs/operate/runbook.md#klammsinglepointoffailure
      - alert: KlammDiskFillsUp
        expr: klamm_disk_free_bytes / klamm_disk_size_bytes < 0.2 and predict_linear(klamm_disk_free_bytes[1h], 6 * 3600) < 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "the disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free, and will be full within six hours"
          runbook_url: docs/operate/runbook.md#klammdiskfillsup
      - alert: KafkaActiveController
        # Nodes that are only brokers may have a job of their own.
        expr: |
          sum by (job, namespace) (
            kafka_controller_kafkacontroller_activecontrollercount
              unless on (job, instance) (
                kafka_server_raftmetrics_current_state{current_state="observer"}
                  unless on (job, instance) kafka_server_raftmetrics_current_leader < 0
              )
          ) != 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} active controllers instead of one"
          runbook_url: docs/operate/runbook.md#kafkaactivecontroller
      - alert: KafkaOfflinePartitions
        expr: max by (job, namespace) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader"
          runbook_url: docs/operate/runbook.md#kafkaofflinepartitions
      - alert: KlammPartitionWithoutLeader
        expr: max by (job, namespace, topic, partition) (kafka_topic_partition_leader) < 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.topic }}-{{ $labels.partition }} has no leader: start the brokers with its replicas"
          runbook_url: docs/operate/runbook.md#klammpartitionwithoutleader
          description: >-
            If those are gone for good, elect the longest remaining logs, which may lose acknowledged records:
            klamm leader-election --bootstrap-server HOST:PORT --election-type unclean --all-topic-partitions
      - alert: KafkaUnderReplicatedPartitions
        expr: kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} leads {{ $value }} under-replicated partitions"
          runbook_url: docs/operate/runbook.md#kafkaunderreplicatedpartitions
      - alert: KafkaUnderMinIsrPartitions
        expr: kafka_server_replicamanager_underminisrpartitioncount > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} are below min.insync.replicas and refuse acks=all"
          runbook_url: docs/operate/runbook.md#kafkaunderminisrpartitions
      - alert: KafkaFencedBroker
        expr: max by (job, namespace) (kafka_controller_kafkacontroller_fencedbrokercount) > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} registered brokers are fenced"
          runbook_url: docs/operate/runbook.md#kafkafencedbroker
      - alert: KafkaUncleanElection
        # The problem is stored for a day. The counter adds partitions with one replica, and controllers that store nothing.
        expr: |
          max by (job, namespace) (klamm_problems{kind="unclean_election"}) > 0
            or max by (job, namespace) (increase(kafka_controller_controllerstats_uncleanleaderelections_total[5m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "unclean leader election: acknowledged records may be lost, and klamm doctor names the partitions"
          runbook_url: docs/operate/runbook.md#kafkauncleanelection
      - alert: KafkaNoQuorum
        expr: kafka_server_raftmetrics_current_leader < 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no active controller"
          runbook_url: docs/operate/runbook.md#kafkanoquorum
      - alert: KafkaQuorumUnstable
        expr: changes(kafka_server_raftmetrics_current_epoch[10m]) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} saw {{ $value }} elections of the metadata quorum within ten minutes"
          runbook_url: docs/operate/runbook.md#kafkaquorumunstable
      - alert: KafkaFollowerLag
        expr: kafka_server_replicafetchermanager_maxlag > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "a follower on {{ $labels.instance }} is {{ $value }} records behind its leader"
          runbook_url: docs/operate/runbook.md#kafkafollowerlag
      - alert: KafkaFailedFollowers
        expr: kafka_server_replicafetchermanager_failedpartitionscount > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} followers on {{ $labels.instance }} do not replicate"
          runbook_url: docs/operate/runbook.md#kafkafailedfollowers
      - alert: KlammTieredStorageFails
        expr: klamm_remote_failing_partitions > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "tiered storage fails for {{ $value }} partitions on {{ $labels.instance }}, whose records stay on the disk"
          runbook_url: docs/operate/runbook.md#klammtieredstoragefails
      - alert: KlammTieredStorageCheckFails
        expr: klamm_remote_probe_failed > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write, read, list or delete in tiered storage: its log has the error"
          runbook_url: docs/operate/runbook.md#klammtieredstoragecheckfails
      - alert: KlammTieredCopyIsBehind
        expr: max by (job, namespace, topic) (klamm_remote_uncopied_age_seconds) > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "tiered storage lacks up to {{ $value | humanizeDuration }} of {{ $labels.topic }}"
          runbook_url: docs/operate/runbook.md#klammtieredcopyisbehind
          description: >-
            Those records would be lost with the disks. Unless copies fail or a transaction is open, lower the topic's
            segment.ms and remote.copy.lag.ms.
      - alert: KlammTieredStorageStalls
        expr: klamm_remote_stalled_seconds > 60
        labels: { severity: warning }
        annotations:
          summary: "tiered storage has not answered {{ $labels.instance }} for {{ $value }} s"
          runbook_url: docs/operate/runbook.md#klammtieredstoragestalls
      - alert: KlammTieredReadsFail
        expr: rate(kafka_server_brokertopicmetrics_remotefetcherrors_total[3m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot read {{ $labels.topic }} from tiered storage"
          runbook_url: docs/operate/runbook.md#klammtieredreadsfail
      - alert: KlammTieredSnapshotIsOld
        expr: time() - klamm_remote_snapshot_timestamp_seconds > 900
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not save the snapshot that klamm restore --remote needs"
          runbook_url: docs/operate/runbook.md#klammtieredsnapshotisold
      - alert: KlammBackupIsOld
        expr: time() - max by (job, namespace) (klamm_backup_timestamp_seconds or klamm_backup_first_attempt_timestamp_seconds) > 26 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "no backup has completed for {{ $value | humanizeDuration }}"
          runbook_url: docs/operate/runbook.md#klammbackupisold
          description: Check the job that runs klamm backup. The threshold suits a daily one; lower it for a more frequent one.
      - alert: KlammNoBackup
        # A single broker may be for development: remove the second line if it is not.
        expr: |
          time() - min by (job, namespace) (process_start_time_seconds and on (job, instance) kafka_log_store_live_bytes) > 26 * 3600
            and on (job, namespace) kafka_brokers > 1
            unless on (job, namespace) klamm_backup_timestamp_seconds
        for: 5m
        labels: { severity: info }
        annotations:
          summary: "no backup of the cluster has ever completed"
          runbook_url: docs/operate/runbook.md#klammnobackup
      - alert: KafkaOfflineLogDirectory
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot write to its data directory"
          runbook_url: docs/operate/runbook.md#kafkaofflinelogdirectory
      - alert: KlammLostSyncedWrites
        # The gauge returns to 0 when the node has recovered, but its disk remains suspect.
        expr: max_over_time(kafka_log_store_lost_synced_writes[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} lost fsynced writes: check its disk and its log"
          runbook_url: docs/operate/runbook.md#klammlostsyncedwrites
      - alert: KlammCommittedRecordsTruncated
        expr: kafka_log_committed_truncations > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} truncated committed records: save the folder truncated of its data directory"
          runbook_url: docs/operate/runbook.md#klammcommittedrecordstruncated
      - alert: KlammStrayLogs
        expr: kafka_log_stray_partitions > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will delete {{ $value }} logs that the metadata does not mention: see its log"
          runbook_url: docs/operate/runbook.md#klammstraylogs
      - alert: KlammWriteStalls
        # The gauge covers a single stall that does not end.
        expr: rate(kafka_log_store_write_stall_seconds_total[5m]) > 0.25 or kafka_log_store_write_stalled > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "writes on {{ $labels.instance }} keep waiting for flushes or compactions"
          runbook_url: docs/operate/runbook.md#klammwritestalls
      - alert: KlammGarbageNotReclaimed
        # Twice the bound that the store keeps: 20 % of the live data plus 32 MB.
        expr: kafka_log_store_garbage_bytes > 2 * (0.2 * kafka_log_store_live_bytes + 32 * 1024 * 1024)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has not reclaimed {{ $value | humanize1024 }}B of deleted data"
          runbook_url: docs/operate/runbook.md#klammgarbagenotreclaimed
      - alert: KafkaConsumerGroupLag
        expr: sum by (job, namespace, consumergroup, topic) (kafka_consumergroup_lag) > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.consumergroup }} is {{ $value }} records behind in {{ $labels.topic }}"
          runbook_url: docs/operate/runbook.md#kafkaconsumergrouplag
      - alert: KlammBusy
        expr: kafka_network_socketserver_networkprocessoravgidle_percent < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "the worker threads of {{ $labels.instance }} are almost always busy"
          runbook_url: docs/operate/runbook.md#klammbusy
      - alert: KlammManyFiles
        expr: process_open_fds / process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          runbook_url: docs/operate/runbook.md#klammmanyfiles
      - alert: KlammCertificateExpiresSoon
        # In the last quarter of its life, and at most 30 days ahead: short-lived certificates are renewed before that.
        # A truststore may keep CAs that have expired.
        expr: |
          (0 < klamm_tls_certificate_expiry_timestamp_seconds - time())
            < clamp_max((klamm_tls_certificate_expiry_timestamp_seconds - klamm_tls_certificate_not_before_timestamp_seconds) / 4, 30 * 86400)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "the {{ $labels.usage }} certificate {{ $labels.subject }} of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook_url: docs/operate/runbook.md#klammcertificateexpiressoon
      - alert: KlammCertificateExpired
        expr: klamm_tls_certificate_expiry_timestamp_seconds{usage!="trusted"} < time()
        labels: { severity: critical }
        annotations:
          summary: "the {{ $labels.usage }} certificate {{ $labels.subject }} of {{ $labels.instance }} has expired"
          runbook_url: docs/operate/runbook.md#klammcertificateexpired
      - alert: KlammCertificateReloadFails
        expr: increase(klamm_tls_reload_failures_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejects a changed keystore or truststore of {{ $labels.listener }}: see its log"
          runbook_url: docs/operate/runbook.md#klammcertificatereloadfails
      - alert: KafkaFailedAuthentications
        expr: |
          rate(kafka_server_socket_server_metrics_failed_authentication_total[5m])
            + rate(kafka_server_socket_server_metrics_failed_reauthentication_total[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanize }} logins per second fail on {{ $labels.listener }} of {{ $labels.instance }}"
          runbook_url: docs/operate/runbook.md#kafkafailedauthentications
      - alert: KlammAuthenticationUnavailable
        expr: increase(klamm_authentication_unavailable_total[5m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops logins on {{ $labels.listener }}: too many are waiting, or its metadata is not loaded"
          runbook_url: docs/operate/runbook.md#klammauthenticationunavailable
      - alert: KafkaAuthorizationDenials
        expr: rate(kafka_server_authorizer_authorization_denied_total[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} denies {{ $value | humanize }} actions per second: run klamm denied"
          runbook_url: docs/operate/runbook.md#kafkaauthorizationdenials
      - alert: KlammAclsNotEnforced
        expr: kafka_server_authorizer_dry_run > 0
        for: 10m
        labels: { severity: info }
        annotations:
          summary: "{{ $labels.instance }} has klamm.acl.dry.run and serves denied requests"
          runbook_url: docs/operate/runbook.md#klammaclsnotenforced
