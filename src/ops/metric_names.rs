//! The metrics with their descriptions. The manual's reference is generated from these tables.

/// Counters without labels. They are initialised to 0, or Prometheus would miss the first increment.
pub(super) const COUNTERS: [(&str, &str); 28] = [
    ("roomraft_gateway_joins_total", "Joins and reconnects that gave a seat"),
    ("roomraft_gateway_redirects_total", "Players sent to another server"),
    ("roomraft_gateway_redirect_fallbacks_total", "Players relayed because they could not reach a public address"),
    ("roomraft_gateway_list_reads_total", "Reads of the registry for watched lists of rooms"),
    ("roomraft_gateway_messages_total", "Packets from players"),
    (
        "roomraft_gateway_connections_refused_total",
        "Connections over a limit, from another origin, refused by the authenticator, or with a faulty handshake; health checks do not count",
    ),
    ("roomraft_rooms_failed_total", "Rooms that could not be restored"),
    ("roomraft_rooms_restored_from_copy_total", "Rooms that this server took over from a copy"),
    ("roomraft_log_lines_dropped_total", "Log lines that were dropped, because standard error was not read"),
    (
        "roomraft_dropped_fields_total",
        "Saved fields that restored rooms dropped, because this release does not know them. A warning in the log names the room and the fields",
    ),
    (
        "roomraft_standby_refusals_total",
        "Copies that this server's standby did not take, mostly because its memory for copies was full",
    ),
    (
        "roomraft_large_snapshots_total",
        "Snapshots that took more than three quarters of `--room-snapshot-bytes-max`. A warning in the log names the room",
    ),
    (
        "roomraft_unsavable_states_total",
        "Snapshots that failed because the state is too large, or cannot be written as JSON and read again. An error in the log names the room and the field or limit",
    ),
    ("roomraft_store_refusals_total", "New rooms and saves that were refused because the store is full"),
    ("roomraft_store_repaired_rooms_total", "Damaged room snapshots that this node has repaired"),
    ("roomraft_room_panics_total", "Panics in hooks"),
    ("roomraft_inputs_refused_total", "Inputs that rooms refused because their senders had caused panics"),
    (
        "roomraft_endings_stored_total",
        "Players whose last packets were stored, since they may have missed an end or a kick",
    ),
    ("roomraft_work_abandoned_total", "Work of `ctx.wait_for` that was given up"),
    ("roomraft_registrations_lost_total", "Times this server was declared dead while it ran"),
    ("roomraft_deaths_reported_total", "Ends of other processes that this server reported as a witness"),
    ("roomraft_witness_false_alarms_total", "TCP connections to watched servers that closed without such an end"),
    ("roomraft_witness_pauses_total", "Times this server paused its rooms because it had lost its witnesses"),
    ("roomraft_events_undelivered_total", "Events that did not reach another node"),
    ("roomraft_peer_connections_refused_total", "Refused connections from other nodes"),
    ("roomraft_peer_streams_failed_total", "Streams from other nodes that ended early"),
    ("roomraft_ops_bad_requests_total", "Malformed requests to the ops listener"),
    ("roomraft_ops_refused_total", "Refused requests to the ops listener"),
];

/// Counters that are exported only after their first increment.
pub(super) const OTHER_COUNTERS: [(&str, &str); 11] = [
    (
        "roomraft_admissions_total",
        "Calls of `admit`, by `room_type` and `outcome`: `admitted`, `refused`, `failed`, `cancelled`",
    ),
    (
        "roomraft_service_calls_total",
        "Calls of services, by `service` and `outcome`: `done`, `retried`, `failed`, or `refused` by a limit",
    ),
    (
        "roomraft_copy_fallbacks_total",
        "Rooms that now copy their state to the standby as JSON, which costs more CPU than the binary form, by `reason`: `large state` (above 256 KiB), `unsupported` (`RoomHooks`, NaN in Rust, or a string above 1 KiB), `larger copy` or `larger changes` (JSON is smaller), `refused` (by the standby)",
    ),
    ("roomraft_gateway_errors_total", "Failed calls, by `code`"),
    ("roomraft_gateway_packets_dropped_total", "Ignored packets, by `reason`: `malformed`, `no room`, `no use`"),
    ("roomraft_gateway_packets_delayed_total", "Packets after which reading has paused for `--packets-per-second`"),
    (
        "roomraft_gateway_connections_dropped_total",
        "Connections that the gateway closed, by `reason`: `slow`, `silent`, `oversize`, `malformed`, `invalid frame`, `invalid UTF-8`, `room lost`",
    ),
    ("roomraft_queue_matches_total", "Matches that got their seats, by `queue` and `kind`: `new`, `filled`"),
    (
        "roomraft_script_exceptions_total",
        "Calls of scripts that threw or exceeded a limit, by `room_type` and `hook`. All inputs count as `inputs`, and refusals do not count",
    ),
    (
        "roomraft_skipped_ticks_total",
        "Ticks that rooms had no time for, by `room_type`; a room with steps may run them late",
    ),
    ("roomraft_slow_hooks_total", "Hooks that took over 100 ms, by `room_type` and `hook`"),
];

pub(super) const GAUGES: [(&str, &str); 31] = [
    ("roomraft_gateway_connections", "Open connections"),
    ("roomraft_gateway_players", "Players in rooms, by `way`: `direct`, `relayed`"),
    ("roomraft_service_requests", "The whole cluster's backlog, by `service` and `state`: `waiting` or `failed`"),
    ("roomraft_servers", "Servers online, as this node knows them"),
    ("roomraft_rooms", "Rooms, by `scope`: `cluster`, `server`"),
    ("roomraft_failed_rooms", "Rooms whose last restore failed"),
    ("roomraft_problems", "Rooms or servers of the whole cluster that have a problem, by `kind`"),
    ("roomraft_sleeping_rooms", "Rooms that sleep; `roomraft_rooms` of the cluster includes them"),
    ("roomraft_players", "Players, by the same `scope`"),
    ("roomraft_witnesses", "Servers that watch this process; fast failover needs 2. Absent without that option"),
    (
        "roomraft_utilisation",
        "The larger of two shares in the last 5 s: the time in which the rooms' threads had work, and the process's use of its cores or CPU quota",
    ),
    ("roomraft_memory_bytes", "Resident memory of the process, without the pages of files. Only on Linux"),
    ("roomraft_memory_limit_bytes", "The limit of its cgroup, or else the machine's memory"),
    ("roomraft_quorum", "1 if the backend responds"),
    (
        "roomraft_standby_lag_seconds",
        "Longest time, within the last second, from a change of a room here until the standby confirmed it. It grows while no partner is reached, and is 0 without partners",
    ),
    ("roomraft_script_memory_bytes", "Memory of the scripts' engines on this server, by `room_type`"),
    ("roomraft_standby_bytes", "Memory for the copies of other servers' rooms"),
    (
        "roomraft_tasks",
        "Asynchronous tasks that are alive, by `runtime`: `players`, `consensus`. It falls again when players go",
    ),
    ("roomraft_ready", "1 if players can be sent here"),
    (
        "roomraft_certificate_expiry_timestamp_seconds",
        "Unix time at which a certificate in use expires, by `setting`: `cert`, `ca`, `gateway-tls-cert`, `redis-cert`, `redis-ca`",
    ),
    ("roomraft_certificate_expiring", "1 if it expires soon or has expired, by the same `setting`"),
    ("roomraft_raft_leader", "1 on the leader, while a majority answers it"),
    ("roomraft_raft_term", "This node's term"),
    ("roomraft_raft_last_applied", "Last applied log index"),
    ("roomraft_raft_members", "Members of the cluster"),
    ("roomraft_raft_spare_voters", "Voters that can still fail without losing the majority"),
    ("roomraft_raft_busy_seconds", "Total busy time of the consensus thread; a rate of 1 is saturation"),
    ("roomraft_store_bytes", "What counts against the Raft store's quota"),
    ("roomraft_store_quota_bytes", "That quota; infinite if there is none"),
    ("roomraft_store_disk_free_bytes", "Free space on the disk of this node's data directory"),
    ("roomraft_queue_players", "Waiting players, by `queue`, on the server that owns it"),
];

pub(super) const HISTOGRAMS: [(&str, &str); 9] = [
    ("roomraft_raft_log_sync_seconds", "Latency of syncing the log to disk"),
    ("roomraft_commit_seconds", "Latency of this server's registry writes"),
    ("roomraft_gateway_join_seconds", "Latency of a join or redirect"),
    ("roomraft_message_seconds", "Time until a local room has handled a message; samples one in 64"),
    ("roomraft_relay_seconds", "The same for a remote room, including its acknowledgement"),
    ("roomraft_room_save_seconds", "Time to save a snapshot"),
    ("roomraft_room_move_seconds", "How long a room paused for a move"),
    ("roomraft_late_timer_seconds", "Delay of ticks and saves that were at least 10 ms late"),
    ("roomraft_queue_wait_seconds", "How long matched players have waited, by `queue`"),
];
