//! The operators' routes with their descriptions. The manual's reference is generated from these tables.

pub(super) const ROUTES: [(&str, &str); 14] = [
    ("GET /", "The operators' page"),
    ("GET /page/{file}", "The scripts and the style of that page"),
    ("GET /healthz", "200 while the process works"),
    ("GET /readyz", "200 if players can be sent here, else 503 with a `reason`"),
    (
        "GET /status",
        "The node with its `version`, the newest `data_format` that it reads, and `dev` if it was started so; its cluster, servers, counts and `problems`. Each problem has `kind`, `room_type`, `count`, `rooms`, `servers`, `message`, `failsCheck`, and its section of the manual in `runbook`. Without the token, which only loopback may omit, `withheld` says that the rooms and messages are left out. On Raft, `store` has `bytes`, `quota_bytes`, `quota_is_stated` and `disk_free_bytes`. Without a `quorum`, `leader` is `null` and a former leader's `role` is `follower`. If the registry cannot be read within 3 s, `registry_error` says why, and servers and counts are empty",
    ),
    (
        "GET /rooms",
        "Rooms; parameters `type`, `server`, `player`, `ids`, `search`, `asleep`, `failed`, `limit`, `offset`. `ids` has up to 200 room ids, separated by line feeds. `search` finds the room with this id or `TYPE:KEY`, or else all with this text in their id or key, in any case; and the rooms of a player with this whole id. `failed=true` selects rooms that have no server after a failed restore. `type` includes private, single and named rooms, even if no server runs it. Each room has `isAsleep`, its `definedType` without internal suffixes, and a `kind`: `ordinary`, `private`, `single`, `named`, `match` or `queue`. A named one has its `key`. `stats` has `tickMs` and `stateBytes` by room id, for the rooms that this node runs",
    ),
    (
        "GET /rooms/{room}",
        "One room with its players; `runsHere` says whether this node runs it. If so, `stats` has its `tickMs` and `stateBytes`",
    ),
    (
        "GET /room",
        "The same, with the parameter `id`. Under `dev`, both also have `live`, with the room's present `state` or an `error`",
    ),
    ("GET /services", "For each service that has requests: `waiting`, `failed`, `bytes` and `isFull`"),
    (
        "GET /events",
        "The journal of recent events, with up to 100 expired rooms; on Redis with more than 16 servers it lists only this server's room moves and expiries",
    ),
    ("GET /history", "Figures of the last 15 minutes, and the memory and exceptions of scripts"),
    (
        "GET /metrics",
        "Prometheus text. If the registry cannot be read within 1 s, the counts of servers, rooms and players keep their last values",
    ),
    ("GET /roomraft/openapi.json", "The description of the web backend's routes and of the webhook"),
    (
        "POST /admin/{*action}",
        "The actions below; needs the operators' token in `Authorization: Bearer` or `X-Roomraft-Token`",
    ),
];

pub(super) const ACTIONS: [(&str, &str); 20] = [
    ("/admin/drain", "Moves all rooms off this server; 503 if the cluster does not confirm it"),
    (
        "/admin/leave",
        "Drains this node and removes it from the cluster; `warning` says if the rest tolerate no failure",
    ),
    (
        "/admin/remove-member?id=SERVER",
        "Removes a Raft member that is gone, and returns `wasMember` and that `warning`; 409 if refused",
    ),
    ("/admin/backup", "Streams a backup"),
    ("/admin/partial-backup", "Streams a backup without the rooms that are damaged on all nodes"),
    ("/admin/lock?id=ROOM", "Refuses new players"),
    ("/admin/unlock?id=ROOM", "Admits them again"),
    ("/admin/move?id=ROOM&to=SERVER", "Moves a room"),
    ("/admin/dispose?id=ROOM&reason=…", "Ends a room and deletes its state"),
    ("/admin/retry?id=ROOM", "Retries a failed restore; `hadFailed` says whether there was one"),
    ("/admin/state?id=ROOM", "Returns the last snapshot"),
    ("/admin/panic?id=ROOM", "Returns the report of the room's last panic or exception on this server"),
    ("/admin/export?id=ROOM&saved=…", "Returns the room as `roomraft export` writes it, without indentation"),
    (
        "/admin/import?id=ROOM&type=…&replace=…&allowUnknownFields=…",
        "Imports the file in the body. The parameters are the optional flags of `roomraft import`, with `id` for `--as`. Returns `roomId`, `replaced`, `unknownFields`, and in `notRunning` why the room did not start on this node. 409 if the room exists, 413 if it is too large, 422 if the game cannot use it, 507 if the store is full",
    ),
    ("/admin/crash?id=ROOM", "Restarts a room from its last snapshot; only under `dev`, otherwise 409"),
    (
        "/admin/service-requests?id=SERVICE",
        "Returns the first 100 `waiting` and `failed` requests, each with its data, its attempts and its last error. With `&after=`, at first empty, it returns a page of `requests`, and in `next` the following value",
    ),
    (
        "/admin/service-retry?id=SERVICE",
        "Tries the waiting and failed requests again now. `&requestType=` and `&request=` narrow this action, a page, and the next action",
    ),
    (
        "/admin/service-discard?id=SERVICE&request=…",
        "Deletes the request with that id, or all that are `failed` or `waiting`. A room that still waits for its answer sends it again",
    ),
    (
        "/admin/kick?id=PLAYER&reason=…&banMs=…",
        "Removes a player, optionally with a ban; `roomId` is `null` if nobody has left",
    ),
    ("/admin/unban?id=PLAYER", "Lifts a ban; `wasBanned` says whether there was one"),
];

/// Lists the routes of a table, without their parameters.
pub(super) fn names(table: &[(&str, &str)]) -> String {
    table.iter().filter_map(|(route, _)| route.split('?').next()).collect::<Vec<_>>().join(", ")
}
