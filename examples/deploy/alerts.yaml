# Alerts for Prometheus. Those of severity `page` cost players their game now or with the next failure.
# Ranges are at least 5m, so that they hold several samples with one scrape a minute.
# `runbook` is the section of the manual. For an alert of several kinds, it is the page that links each kind to its section.
groups:
  - name: roomraft
    rules:
      - alert: RoomraftAllNodesDown
        # Also fires when service discovery has removed every target, or the job has another name.
        expr: absent(up{job="roomraft"} == 1)
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "No node answers Prometheus"
          action: "Start the nodes. If they run, look at the targets of the job roomraft, and at --ops-hosts"
          runbook: "src/guide/runbook.md#a-node-does-not-become-ready"
      - alert: RoomraftNoMajority
        expr: roomraft_quorum == 0
        for: 15s
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }} reaches no majority, or no Redis: nobody can join through it"
          action: "Start Redis or the missing nodes. If the nodes' disks are gone: roomraft recover"
          runbook: "src/guide/runbook.md#a-majority-is-lost"
      - alert: RoomraftNoSpareNode
        expr: roomraft_raft_spare_voters == 0 and roomraft_raft_members > 2
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "No further node may be lost: after the next one nobody can join"
          action: "roomraft status names who does not answer. Start it again, or a new node with the same --server-id"
          runbook: "src/guide/runbook.md#a-machine-is-lost"
      - alert: RoomraftNodeDown
        expr: up{job="roomraft"} == 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "If the cluster still works, its rooms are on other servers by now. Look into its log, and start it again"
          runbook: "src/guide/runbook.md#a-machine-is-lost"
      - alert: RoomraftNotReady
        expr: roomraft_ready == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} takes no players"
          action: "GET /readyz says why"
          runbook: "src/guide/runbook.md#a-node-does-not-become-ready"
      - alert: RoomraftRoomsWait
        expr: max(roomraft_failed_rooms) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} rooms could not be restored; their last state is kept"
          action: "roomraft status has the rooms and the reason. After a bad release: take it back, then roomraft retry --all"
          runbook: "src/guide/runbook.md#a-room-has-failed"
      - alert: RoomraftDegraded
        # Every node reports the problems of the whole cluster.
        expr: max by (kind) (roomraft_problems{kind!~"failed_room|filling_store|small_disk|faulty_storage|failing_service|failing_view|overloaded_server|lost_data|lost_rooms|unsafe_redis|waiting_server|refused_peer|short_timeouts|no_standby|no_witnesses|expiring_certificate"}) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "Players cannot join, or rooms cannot be saved or restored: {{ $labels.kind }} ({{ $value }})"
          action: "roomraft status names the rooms, the servers and the remedy"
          runbook: "src/guide/problems.md"
      - alert: RoomraftUnsafeSetup
        expr: max by (kind) (roomraft_problems{kind=~"unsafe_redis|refused_peer|short_timeouts|no_standby"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "The next failure would cost more than it should: {{ $labels.kind }}"
          action: "roomraft status names the servers and the remedy"
          runbook: "src/guide/problems.md"
      - alert: RoomraftStoreFillsUp
        expr: max by (kind) (roomraft_problems{kind=~"filling_store|small_disk"}) > 0
        for: 1m
        labels: { severity: ticket }
        annotations:
          summary: "The store has reached 80% of its quota, or of what a node's disk can hold: {{ $labels.kind }}"
          action: "Add disk space, delete rooms, or raise --store-quota-bytes. From 90%, new rooms that can sleep are refused"
          runbook: "src/guide/runbook.md#the-store-or-a-disk-is-full"
      - alert: RoomraftFailingService
        expr: max(roomraft_problems{kind="failing_service"}) > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Requests to a service of the game wait, are refused, or have failed for good"
          action: "roomraft status names the service. roomraft backlog SERVICE shows the errors"
          runbook: "src/guide/runbook.md#a-service-fails"
      - alert: RoomraftFailingView
        expr: max(roomraft_problems{kind="failing_view"}) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The players of {{ $value }} rooms see a frozen game: the view has failed since a restore"
          action: "roomraft status names the rooms and the error. After a bad release: take it back"
          runbook: "src/guide/runbook.md#a-view-fails"
      - alert: RoomraftOverloadedServer
        # Moves end an overload within a minute if other servers have spare CPU.
        expr: max(roomraft_problems{kind="overloaded_server"}) > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $value }} servers lack CPU time: their rooms answer late, and skip ticks"
          action: "Add servers, unless roomraft servers shows idle ones"
          runbook: "src/guide/runbook.md#a-server-is-slow"
      - alert: RoomraftLostData
        expr: max(roomraft_problems{kind="lost_data"}) > 0
        labels: { severity: page }
        annotations:
          summary: "Redis has lost data: sleeping rooms may be outdated or gone"
          action: "Find out why Redis restarted, failed over or was flushed, and consider restoring its backup"
          runbook: "src/guide/runbook.md#redis-has-lost-data"
      - alert: RoomraftLostRooms
        expr: max(roomraft_problems{kind="lost_rooms"}) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $value }} rooms could not be stored, and are kept as files"
          action: "roomraft status names the servers, the folder and the command that imports a file"
          runbook: "src/guide/runbook.md#rooms-are-kept-as-files"
      - alert: RoomraftFaultyStorage
        expr: max(roomraft_problems{kind="faulty_storage"}) > 0
        for: 1m
        labels: { severity: page }
        annotations:
          summary: "The storage of {{ $value }} nodes has a fault"
          action: "roomraft status names the nodes, the fault and the remedy"
          runbook: "src/guide/runbook.md#storage-is-damaged"
      - alert: RoomraftRepairedRooms
        expr: increase(roomraft_store_repaired_rooms_total[60m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has repaired damaged rooms"
          action: "Check that node's disk and memory"
          runbook: "src/guide/runbook.md#storage-is-damaged"
      - alert: RoomraftUnsavableState
        expr: increase(roomraft_unsavable_states_total[10m]) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: a room's state cannot be saved, so a crash or a move loses its progress"
          action: "The log names the room and the field or limit. Do not stop this server"
          runbook: "src/guide/runbook.md#a-room-cannot-be-saved"
      - alert: RoomraftLargeSnapshot
        expr: increase(roomraft_large_snapshots_total[60m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: a room's snapshot takes more than three quarters of the size limit"
          action: "The log names the room. Raise --room-snapshot-bytes-max on all nodes, or let the game keep less"
          runbook: "src/guide/runbook.md#a-room-cannot-be-saved"
      - alert: RoomraftRoomPanics
        expr: increase(roomraft_room_panics_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the game's code has panicked; the rooms have restarted"
          action: "The log has the message and the type of the room. After the fourth time in ten minutes a room is parked"
          runbook: "src/guide/runbook.md#a-hook-panics"
      - alert: RoomraftScriptExceptions
        # Nobody gets an error from these hooks, so no player reports one.
        expr: sum by (room_type, hook) (increase(roomraft_script_exceptions_total{hook=~"view|viewFor|onTick|onTimer"}[10m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.hook }} of the script {{ $labels.room_type }} throws"
          action: "The log has the room, the error and its stack"
          runbook: "src/guide/runbook.md#a-hook-panics"
      - alert: RoomraftScriptMemory
        # Half of the memory limit in kubernetes.yaml. Adapt it to your machines.
        expr: sum by (instance) (roomraft_script_memory_bytes) > 1024 * 1024 * 1024
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the scripts of its rooms hold {{ $value | humanize1024 }}B"
          action: "The operators' page names the room type. Look for a module variable that grows, or lower --capacity"
          runbook: "src/guide/runbook.md#a-hook-panics"
      - alert: RoomraftRegistrationLost
        expr: increase(roomraft_registrations_lost_total[10m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} was declared dead while it ran, and its rooms were taken over"
          action: "It was paused, cut off or overloaded for longer than --lease-ms. With --fast-failover, a firewall may have reset its connections"
          runbook: "src/guide/runbook.md#a-server-is-slow"
      - alert: RoomraftNoWitnesses
        expr: roomraft_witnesses < 2
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }} has --fast-failover but too few witnesses: a failover would wait for its lease"
          action: "Its log says why. It needs two other servers, and its --relay port open for TCP"
          runbook: "src/guide/runbook.md#servers-do-not-reach-each-other"
      - alert: RoomraftElections
        expr: max_over_time(roomraft_raft_term[10m]) - min_over_time(roomraft_raft_term[10m]) > 5
        labels: { severity: ticket }
        annotations:
          summary: "The leader changes again and again"
          action: "Compare the disks' and the processors' panels of the nodes"
          runbook: "src/guide/runbook.md#a-server-is-slow"
      - alert: RoomraftSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(roomraft_raft_log_sync_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: its disk takes more than 100 ms for a write, and joins wait for it"
          action: "Give the data directory a local disk of its own"
          runbook: "src/guide/runbook.md#a-server-is-slow"
      - alert: RoomraftConsensusBusy
        expr: rate(roomraft_raft_busy_seconds[5m]) > 0.8
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the thread of consensus works nearly all the time"
          action: "Fewer joins a second, or rooms that save less often"
          runbook: "src/guide/runbook.md#a-server-is-slow"
      - alert: RoomraftSlowJoins
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(roomraft_gateway_join_seconds_bucket[5m]))) > 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "Of a hundred players, one waits for more than a second until it has a room"
          action: "Compare the panels of commits, disks and late timers"
          runbook: "src/guide/runbook.md#a-server-is-slow"
      - alert: RoomraftCertificateExpiresSoon
        expr: roomraft_certificate_expiring == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.instance }}: the certificate of --{{ $labels.setting }} expires soon or has expired"
          action: "The log has the file and the date. Replace the file; for Redis certificates, restart the node too"
          runbook: "src/guide/runbook.md#a-clock-or-certificate-is-wrong"
      - alert: RoomraftCertificateLastDay
        expr: roomraft_certificate_expiry_timestamp_seconds{setting=~".*cert"} - time() < 86400 and roomraft_certificate_expiring == 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.instance }}: the certificate of --{{ $labels.setting }} has less than a day left; then new connections fail"
          action: "Replace the file now; for Redis certificates, restart the node too"
          runbook: "src/guide/runbook.md#a-clock-or-certificate-is-wrong"
