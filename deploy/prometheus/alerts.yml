# Alerts for Cartwheel. Each cluster is one job, whose name begins with "cartwheel".
# critical: requests fail, or soon will. warning: it can wait for the morning.
groups:
  - name: cartwheel-requests
    rules:
      - alert: CartwheelRequestsFail
        expr: >-
          sum by (job) (rate(cartwheel_requests_total{op=~"get|put|delete",code=~"5.."}[5m]))
          > 0.01 * sum by (job) (rate(cartwheel_requests_total{op=~"get|put|delete"}[5m]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: More than 1 % of the requests to {{ $labels.job }} fail.
          description: '"cartwheel status" names the members that are away or take no writes. If all is well, the nodes are overloaded.'
      - alert: CartwheelRequestsSlow
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(cartwheel_request_seconds_bucket{op=~"get|put|delete"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One request in a hundred takes more than a second on {{ $labels.instance }}.
          description: Look at commits and processor time in the dashboard.
      - alert: CartwheelClientsTurnedAway
        expr: increase(cartwheel_client_connections_refused_total[5m]) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has too many connections, and refuses new ones.'
          description: Close idle connections, or raise the limit of open files and --memory.

  - name: cartwheel-members
    rules:
      - alert: CartwheelNodeDown
        expr: up{job=~"cartwheel.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot be scraped.'
          description: Start the node, and it gets what it missed. If it runs, check the token and the authority that Prometheus has.
      - alert: CartwheelNotScraped
        expr: absent(up{job=~"cartwheel.*"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No job scrapes Cartwheel.
          description: Give the job a name that begins with "cartwheel".
      - alert: CartwheelMemberUnreachable
        expr: max by (job) (cartwheel_members{state="unreachable"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Members of {{ $labels.job }} do not see each other.
          description: '"cartwheel status" names them. Start them, or look at the network between them.'
      - alert: CartwheelNoRing
        expr: cartwheel_ring_version == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is in no ring, and does not serve.'
          description: Its log says what it waits for. Check --join and --expect.
      - alert: CartwheelChangeStuck
        expr: >-
          sum by (job) (cartwheel_transfers_active) > 0
          and sum by (job) (changes(cartwheel_transfers_active[10m]) + changes(cartwheel_transfer_bytes_total[10m])) == 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: A change of the members of {{ $labels.job }} does not go on.
          description: '"cartwheel cluster status" says what it waits for.'
      - alert: CartwheelVersionsDiffer
        # Older versions have no cartwheel_build_info, and count as one version.
        expr: count by (job) (count by (job, version) (cartwheel_build_info or on (job, instance) cartwheel_ring_version)) > 1
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: The members of {{ $labels.job }} run different versions.
          description: Finish the upgrade. "cartwheel status" says who runs what.

  - name: cartwheel-copies
    rules:
      - alert: CartwheelHintsRefused
        expr: increase(cartwheel_hints_refused_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has no room for more hints.'
          description: Bring back the member that is away, or remove it. New writes have fewer copies until then.
      - alert: CartwheelUnsure
        expr: cartwheel_partitions_unsure > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} may lack acknowledged writes, and does not vote on reads.'
          description: It has to hear every other owner. "cartwheel status" says who is missing.
      - alert: CartwheelNotCompared
        # -1 means that some were never compared.
        expr: cartwheel_antientropy_last_verified_seconds > 3600 or cartwheel_antientropy_last_verified_seconds == -1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} does not get its replicas compared.'
          description: '"cartwheel status" says whether a member is away or copying is paused.'
      - alert: CartwheelTombstonesStay
        # Those of keys with an Idempotency-Key stay for a day.
        expr: cartwheel_tombstones_oldest_seconds > 2 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has tombstones that are older than two days.'
          description: '"cartwheel tombstones" says what they wait for. Adapt this rule if --reap-after is that long.'

  - name: cartwheel-disks
    rules:
      - alert: CartwheelFenced
        expr: cartwheel_storage_fenced == 1
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} takes no writes.'
          description: '"cartwheel status" names the cause. If the disk is full, free space, delete data or add nodes. After an I/O error, restart the node.'
      - alert: CartwheelDiskNearFence
        # -1 means that the free space is not known.
        expr: (cartwheel_storage_free_bytes >= 0) < 2 * cartwheel_storage_floor_bytes + 256 * 2^20
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is about to run out of disk space.'
          description: Make room on its disk, or it will take no more writes.
      - alert: CartwheelDiskFills
        expr: >-
          predict_linear(cartwheel_storage_free_bytes[6h], 86400) < cartwheel_storage_floor_bytes
          and cartwheel_storage_free_bytes >= 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: At this rate the disk of {{ $labels.instance }} is full within a day.
          description: Enlarge the disk, add members, or delete data.
      - alert: CartwheelDiskSlow
        expr: rate(cartwheel_storage_commit_seconds_total[5m]) > 0.05 * rate(cartwheel_storage_commits_total[5m])
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Commits take more than 50 ms on {{ $labels.instance }}.
          description: Move the data to a faster disk, or one of its own.
      - alert: CartwheelDataLoss
        expr: max by (job) (cartwheel_data_loss_unacknowledged) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The cluster {{ $labels.job }} has lost data.
          description: Keep your backups, and run "cartwheel data-loss". The alert ends when the loss is acknowledged.
      - alert: CartwheelDamage
        expr: >-
          increase(cartwheel_storage_corrupt_records_total[1h]) > 0 or increase(cartwheel_storage_dot_conflicts_total[1h]) > 0
          or increase(cartwheel_scrub_damage_total[1h]) > 0 or cartwheel_scrub_unrepaired > 0
          or cartwheel_storage_corrupt_records_total > 0 and time() - process_start_time_seconds < 3600
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has met damaged data.'
          description: Other replicas repair it, if there are any. See the log, and check the disk.
      - alert: CartwheelScrubLate
        expr: cartwheel_scrub_age_seconds > 8 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has not checked all its data for more than 8 days.'
          description: '"cartwheel scrub" says how far it is.'

  - name: cartwheel-access
    rules:
      - alert: CartwheelCertificateExpires
        expr: (cartwheel_certificate_expiry_timestamp_seconds > 0) - time() < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.kind }} certificate of {{ $labels.instance }} has less than 30 days left.
          description: Replace the file. The node reads it without a restart.
      - alert: CartwheelCertificateExpiresNow
        expr: (cartwheel_certificate_expiry_timestamp_seconds > 0) - time() < 3 * 86400
        labels: {severity: critical}
        annotations:
          summary: The {{ $labels.kind }} certificate of {{ $labels.instance }} has less than 3 days left.
          description: Replace the file now. After its end, members and clients cannot connect.
      - alert: CartwheelReloadFails
        expr: cartwheel_certificate_reload_failing == 1 or cartwheel_tokens_reload_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot use its new certificates or tokens, and keeps the old ones.'
          description: '"cartwheel status" says what is wrong. Correct it before the node restarts.'
      - alert: CartwheelPeersRefused
        expr: sum by (job, instance) (rate(cartwheel_peers_refused_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} keeps refusing connections between nodes.'
          description: '"cartwheel status" says whose and why. It is a stranger, or a member with a wrong certificate.'
      - alert: CartwheelClientsRefused
        expr: sum by (job) (rate(cartwheel_rejected_total{reason=~"unauthenticated|forbidden"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.job }} refuses more than one request a second for its token.'
          description: The audit log names the clients.
