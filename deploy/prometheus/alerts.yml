# Alerting rules for Cartwheel. Scrape each cluster as one job whose name begins with "cartwheel".
# A critical alert means that requests are failing or will fail soon. A warning can wait until working hours.
groups:
  - name: cartwheel-requests
    rules:
      - alert: CartwheelRequestsFail
        # The range is shorter than "for", so that a short spike raises no alert.
        expr: >-
          sum by (job) (rate(cartwheel_requests_total{op=~"get|put|delete|update",code=~"5.."}[3m]))
          > 0.01 * sum by (job) (rate(cartwheel_requests_total{op=~"get|put|delete|update"}[3m]))
        for: 4m
        labels: {severity: critical}
        annotations:
          summary: More than 1% of the requests to cluster {{ $labels.job }} are failing.
          description: Run "cartwheel status" to find nodes that are down, read-only or overloaded.
      - alert: CartwheelRequestsSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(cartwheel_request_seconds_bucket{op=~"get|put|delete|update"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 request latency on {{ $labels.instance }} is above 1 second.
          description: Check the commit latency and CPU usage of this node on the dashboard.
      - alert: CartwheelOverloaded
        expr: rate(cartwheel_admission_refused_total[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps refusing {{ $labels.kind }} requests because of an overload.'
          description: Check the CPU usage and commit latency of all nodes on the dashboard. Reduce the load, or add capacity. See docs/operate/overload.md.
      - alert: CartwheelHotKey
        expr: rate(cartwheel_admission_hot_key_refused_total[3m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps refusing {{ $labels.kind }} requests for a hot key.'
          description: Find the bucket in the node's log, and spread the load over more keys. See docs/operate/overload.md.
      - alert: CartwheelClientsTurnedAway
        expr: increase(cartwheel_client_connections_refused_total[3m]) > 0
        for: 4m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has reached its connection limit and is rejecting new clients.'
          description: Close idle client connections, or raise the open file limit and --memory.

  - name: cartwheel-members
    rules:
      - alert: CartwheelNodeDown
        expr: up{job=~"cartwheel.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape {{ $labels.instance }}.
          description: If the node is down, start it, and it will catch up automatically. If it is running, check the token and CA certificate in the Prometheus configuration.
      - alert: CartwheelNotScraped
        expr: absent(up{job=~"cartwheel.*"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Prometheus has no scrape job for Cartwheel.
          description: Add a scrape job whose name begins with "cartwheel".
      - alert: CartwheelMemberUnreachable
        expr: max by (job) (cartwheel_members{state="unreachable"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Some members of cluster {{ $labels.job }} cannot reach each other.
          description: Run "cartwheel status" to see which members are down. Start them, or check the network between the members.
      - alert: CartwheelNodeCrashes
        # max_over_time bridges the scrapes that fail while the node is down.
        expr: max_over_time(cartwheel_recent_crashes[5m]) >= 3
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps crashing, and has restarted {{ $value }} times in 30 minutes.'
          description: Find the cause in the logs of the node, its supervisor and the kernel. Look for a lack of memory or a failing liveness probe.
      - alert: CartwheelMemberFlaps
        expr: max by (job) (max_over_time(cartwheel_recent_flaps[5m])) >= 5
        labels: {severity: warning}
        annotations:
          summary: Members of cluster {{ $labels.job }} have lost contact with each other {{ $value }} times in 30 minutes.
          description: Run "cartwheel doctor" to see the members. Check the network between them, and whether one of them is overloaded or gets paused.
      - alert: CartwheelNoRing
        expr: cartwheel_ring_version == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has not joined a cluster and is not serving requests.'
          description: Read the node's log to see why it is waiting, and check its --join and --expect settings.
      - alert: CartwheelChangeStuck
        expr: >-
          sum by (job) (cartwheel_transfers_active) > 0
          and sum by (job) (changes(cartwheel_transfers_active[10m]) + changes(cartwheel_transfer_bytes_total[10m])) == 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: A membership change in cluster {{ $labels.job }} is making no progress.
          description: Run "cartwheel cluster status" to see what is blocking the change.
      - alert: CartwheelVersionsDiffer
        # Nodes that are too old to export cartwheel_build_info are counted as one version.
        expr: count by (job) (count by (job, version) (cartwheel_build_info or on (job, instance) cartwheel_ring_version)) > 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: The members of cluster {{ $labels.job }} run different versions of Cartwheel.
          description: Run "cartwheel status" to see each member's version, and finish the upgrade.

  - name: cartwheel-copies
    rules:
      - alert: CartwheelHintsRefused
        expr: increase(cartwheel_hints_refused_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has no space for more hints.'
          description: Restart or remove the member that is down. Until then, new writes are stored on fewer replicas.
      - alert: CartwheelUnsure
        expr: cartwheel_partitions_unsure > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is still recovering some partitions and does not serve reads for them.'
          description: The node may be missing acknowledged writes, and must sync with all other owners of these partitions. Run "cartwheel status" to see which owner is unavailable.
      - alert: CartwheelNotCompared
        # -1 means that some replicas have not been compared yet.
        expr: cartwheel_antientropy_last_verified_seconds > 3600 or cartwheel_antientropy_last_verified_seconds == -1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Anti-entropy has not recently verified all replicas on {{ $labels.instance }}.
          description: Run "cartwheel status" to see whether a member is down or background repair is paused.
      - alert: CartwheelKeysAge
        expr: max by (job) (cartwheel_storage_aged_keys) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} has keys whose context or data type is approaching its size limit.
          description: Run "cartwheel doctor" to see the keys. Move each value to a new key, and delete the old key.
      - alert: CartwheelTombstonesStay
        # The tombstone of a key that was written with an Idempotency-Key is normally kept for a day.
        # cartwheel_reap_after_seconds is -1 for "never".
        expr: >-
          cartwheel_tombstones_oldest_seconds > 2 * 86400
          unless cartwheel_tombstones_oldest_seconds - 2 * 86400 <= cartwheel_reap_after_seconds
          unless on (job) cartwheel_reap_after_seconds < 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has tombstones that should have been reaped more than two days ago.'
          description: Run "cartwheel tombstones" to see what is blocking reaping.

  - name: cartwheel-disks
    rules:
      - alert: CartwheelFenced
        expr: cartwheel_storage_fenced == 1
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is in read-only mode.'
          description: Run "cartwheel status" to see the cause and the remedies. If the disk is full, enlarge it or remove other programs' files. If the disk hangs (cartwheel_storage_hung), the node resumes when the disk responds. After a failed write, restart the node.
      - alert: CartwheelDiskNearFence
        # -1 means that the free space is unknown.
        expr: (cartwheel_storage_free_bytes >= 0) < 2 * cartwheel_storage_floor_bytes + 256 * 2^20
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is about to run out of disk space.'
          description: Free space on its disk, or the node will switch to read-only mode.
      - alert: CartwheelDiskFills
        expr: >-
          predict_linear(cartwheel_storage_free_bytes[6h], 86400) < cartwheel_storage_floor_bytes
          and cartwheel_storage_free_bytes >= 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: At the current rate, the disk of {{ $labels.instance }} will be full within a day.
          description: Enlarge the disk. Adding nodes or deleting data frees space promptly only if cartwheel_storage_unpatched is 0.
      - alert: CartwheelDiskSlow
        expr: rate(cartwheel_storage_commit_seconds_total[5m]) > 0.05 * rate(cartwheel_storage_commits_total[5m])
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Disk commits on {{ $labels.instance }} take more than 50 ms on average.
          description: Move the data directory to a faster disk or a dedicated disk.
      - alert: CartwheelDataLoss
        expr: max by (job) (cartwheel_data_loss_unacknowledged) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} has detected data loss.
          description: Do not delete any backups. Run "cartwheel data-loss" for details. The alert resolves when you acknowledge the loss.
      - alert: CartwheelDamage
        expr: >-
          increase(cartwheel_storage_corrupt_records_total[1h]) > 0 or increase(cartwheel_storage_dot_conflicts_total[1h]) > 0
          or increase(cartwheel_scrub_damage_total[1h]) > 0 or cartwheel_scrub_unrepaired > 0
          or cartwheel_storage_corrupt_records_total > 0 and time() - process_start_time_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has found corrupt data.'
          description: The node repairs the data from other replicas, if any exist. Read the node's log and check its disk.
      - alert: CartwheelUnpatched
        expr: cartwheel_storage_unpatched == 1
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} runs a binary that was built without the Badger patches.'
          description: The patches make a node faster, free disk space after deletes, and help it to survive a corrupt or full disk. Install a release package, or build the binary with "make".
      - alert: CartwheelScrubLate
        expr: cartwheel_scrub_age_seconds > 8 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has not completed a scrub of its data for more than 8 days.'
          description: Run "cartwheel scrub" to see the progress of the scrub.

  - name: cartwheel-access
    rules:
      - alert: CartwheelCertificateExpires
        # Fires in the last tenth of the lifetime, and at most 30 days before expiry.
        expr: >-
          (cartwheel_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
          unless cartwheel_certificate_expiry_timestamp_seconds - time() > cartwheel_certificate_lifetime_seconds / 10
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.kind }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          description: Renew the certificate and copy it to the node. The node loads it without a restart.
      - alert: CartwheelCertificateExpiresNow
        expr: >-
          (cartwheel_certificate_expiry_timestamp_seconds > 0) - time() < 3 * 86400
          unless cartwheel_certificate_expiry_timestamp_seconds - time() > cartwheel_certificate_lifetime_seconds / 30
        labels: {severity: critical}
        annotations:
          summary: The {{ $labels.kind }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.
          description: Renew the certificate now. Once it has expired, clients and other nodes cannot connect.
      - alert: CartwheelReloadFails
        expr: cartwheel_certificate_reload_failing == 1 or cartwheel_tokens_reload_failing == 1 or cartwheel_settings_reload_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot load its new certificates, tokens or settings and is still using the old ones.'
          description: Run "cartwheel status" to see the error. Fix invalid files before the next restart, or the node will not start.
      - alert: CartwheelPeersRefused
        expr: sum by (job, instance) (rate(cartwheel_peers_refused_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps rejecting connections on its peer port.'
          description: Run "cartwheel status" to see the address and the reason. Either a member has the wrong certificate, or an unknown host is connecting.
      - alert: CartwheelClientsRefused
        expr: sum by (job) (rate(cartwheel_rejected_total{reason=~"unauthenticated|forbidden"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} rejects more than one request per second because of missing or insufficient tokens.
          description: Check the audit log to identify the clients.
