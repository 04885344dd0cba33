// The operators' page. It asks this listener for its figures every second, and sends what an operator orders.
// Everything is set as text, never as HTML: names come from players and games.

/** @typedef {Record<string, any>} Item */

const PAGE = 50;
/** @type {{ offset: number, search: string, room: string | null, status: Item | null }} */
const view = { offset: 0, search: "", room: null, status: null };

/** @template {HTMLElement} T @param {string} id @returns {T} */
const at = (id) => /** @type {T} */ (document.getElementById(id));
const token = /** @type {HTMLInputElement} */ (at("token"));
token.value = sessionStorage.getItem("token") ?? "";
const mayAct = () => Boolean(token.value || view.status?.dev);
/** The header is never empty, or a proxy may drop it. The node would then answer 401, and the browser forget the proxy's password. */
const credentials = () => ({ "x-roomraft-token": /^[ -\xff]+$/.test(token.value.trim()) ? token.value : "-" });

/** The node shows nothing to this page without the right token. */
class NeedsToken extends Error {}

/** An element with text or children.
 * @param {string} tag @param {string | number | Node | (string | Node)[]} [content] @param {string} [look] */
function make(tag, content = "", look = "") {
  const element = document.createElement(tag);
  if (look) element.className = look;
  element.append(...(Array.isArray(content) ? content : [content instanceof Node ? content : String(content)]));
  return element;
}

/** @param {string} text @param {() => unknown} act @param {string} [look] */
function button(text, act, look = "") {
  const made = /** @type {HTMLButtonElement} */ (make("button", text, look));
  made.type = "button";
  made.onclick = act;
  return made;
}

/** Replaces what an element contains, unless nothing has changed: the focus stays where it is, and no click is lost.
 * @param {string} id @param {(Node | string)[]} next */
function replace(id, next) {
  const old = at(id);
  const made = /** @type {HTMLElement} */ (old.cloneNode());
  made.append(...next);
  if (!made.isEqualNode(old)) old.replaceChildren(...made.childNodes);
}

/** Fills a table.
 * @param {string} id @param {HTMLElement[][]} rows @param {string} none */
function fill(id, rows, none) {
  replace(id, rows.length ? rows.map((cells) => make("tr", cells)) : [make("tr", [make("td", none, "long")])]);
}

/** @param {number} at */
function ago(at) {
  const seconds = Math.max(0, Math.round((Date.now() - at) / 1000));
  if (seconds < 5) return "just now";
  if (seconds < 120) return `${seconds - (seconds % 5)} s ago`;
  return seconds < 7200 ? `${Math.round(seconds / 60)} min ago` : `${Math.round(seconds / 3600)} h ago`;
}

/** The JSON of a response. Anything else comes from a proxy, and becomes an error that says so.
 * @param {Response} answer @returns {Promise<Item>} */
async function read(answer) {
  const found = await answer.json().catch(() => null);
  if (found && !answer.redirected && (answer.ok || found.error)) return found;
  return { error: `a proxy answered instead of the node, with status ${answer.status}` };
}

/** @param {string} path @returns {Promise<Item>} */
async function ask(path) {
  const patience = new AbortController();
  const timer = setTimeout(() => patience.abort(), 5000);
  const answer = fetch(path, { signal: patience.signal, headers: credentials() });
  const found = await answer.then(read).finally(() => clearTimeout(timer));
  if (found.error && (await answer).status === 403) throw new NeedsToken(found.error);
  if (found.error) throw new Error(patience.signal.aborted ? "timeout" : found.error);
  return found;
}

/** Sends an order, after a question if there is one. Ids go into the query, because proxies normalise paths.
 * @param {string} action @param {Record<string, string>} details @param {string} [question] @returns {Promise<Item | null>} */
async function order(action, details, question) {
  if (question && !(await agreed(question))) return null;
  tell("Working …");
  try {
    const request = { method: "POST", headers: credentials() };
    const answer = await fetch(`admin/${action}?${new URLSearchParams(details)}`, request);
    const found = await read(answer);
    tell(found.error ? `${answer.status >= 500 ? "Not confirmed" : "Not done"}: ${found.error}` : outcome(action, found));
    refresh();
    return found.error ? null : found;
  } catch (error) {
    tell(`No answer: ${error}. It may still happen.`);
    return null;
  }
}

/** What an accepted order has done.
 * @param {string} action @param {Item} answer */
function outcome(action, answer) {
  if (action === "kick" && answer.roomId === null) return `${answer.playerId} is banned, but nobody has left a room.`;
  if (action === "retry" && !answer.hadFailed) return "Nothing to retry: the room has not failed.";
  const stayed = action === "drain" ? answer.rooms.filter((/** @type {Item} */ room) => room.fate === "stayed") : [];
  return stayed.length ? `Not done: the server still has ${counted(stayed.length, "room")} (${stayed[0].reason}).` : "Done.";
}

/** @param {string} question @returns {Promise<boolean>} */
function agreed(question) {
  const dialog = /** @type {HTMLDialogElement} */ (at("ask"));
  at("ask-text").textContent = question;
  dialog.returnValue = "no";
  dialog.showModal();
  return new Promise((resolve) => dialog.addEventListener("close", () => resolve(dialog.returnValue === "yes"), { once: true }));
}

let silence = 0;
/** @param {string} text */
function tell(text) {
  at("notice").textContent = text;
  clearTimeout(silence);
  silence = setTimeout(() => (at("notice").textContent = ""), 6000);
}

/** @param {number} count @param {string} noun */
function counted(count, noun) {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}

/** How the cluster is, in one sentence.
 * @param {Item} status @returns {[string, string]} */
function health(status) {
  const waiting = status.problems?.find((/** @type {Item} */ problem) => problem.kind === "waiting_server" && problem.servers.includes(status.server_id));
  if (waiting && status.servers.length === 0) return ["bad", `Starting: ${waiting.message}.`];
  if (!status.quorum) {
    return ["bad", status.role === "none" ? "The backend is unreachable." : "No quorum: writes fail and rooms are paused. Restart the missing nodes; if their disks are lost, see “roomraft recover”."];
  }
  if (status.registry_error) return ["bad", `The registry cannot be read: ${status.registry_error}`];
  if (status.servers.length === 0) return ["bad", "No server takes players."];
  const lost = status.members.filter((/** @type {Item} */ member) => !member.reachable);
  const names = lost.map((/** @type {Item} */ member) => member.server_id ?? member.addr).join(", ");
  if (status.spare_voters === 0 && status.members.length > 1) {
    return ["warn", `${names ? `Unreachable: ${names}. ` : ""}One more failure loses the quorum: restart a node, or add one.`];
  }
  if (names) return ["warn", `Unreachable: ${names}. Further node failures tolerated: ${status.spare_voters}.`];
  const edit = status.problems?.find((/** @type {Item} */ problem) => problem.kind === "failed_edit");
  if (edit) return ["bad", `The edit has failed${edit.rooms.length ? ` in ${edit.rooms[0]}` : ""}, and ${edit.message}`];
  if (status.problems?.length) return ["warn", `Degraded: ${[...new Set(status.problems.map(kindOf))].join(", ")}.`];
  const online = status.servers.map((/** @type {Item} */ server) => server.serverId);
  const idle = status.members.find((/** @type {Item} */ member) => !online.includes(member.server_id));
  if (idle) return ["warn", `${idle.server_id ?? idle.addr} takes no players: it is drained, starting or has lost its lease.`];
  const spare = status.spare_voters > 0 ? ` Node failures tolerated: ${status.spare_voters}.` : "";
  return ["good", `Healthy: ${counted(status.servers.length, "server")}, ${counted(status.rooms.total, "room")}, ${counted(status.players.total, "player")}.${spare}`];
}

/** @param {Item} problem @returns {string} */
function kindOf({ kind }) {
  return kind.replace(/_/g, " ");
}

/** @param {Item[]} problems */
function showProblems(problems) {
  at("problems-section").hidden = problems.length === 0;
  fill("problems", problems.map((problem) => [
    make("td", problem.room_type ? `${kindOf(problem)} (${problem.room_type})` : kindOf(problem), "warn"),
    make("td", problem.count),
    make("td", problem.rooms.flatMap((/** @type {string} */ id) => [button(id, () => openRoom(id), "link"), " "]), "long"),
    make("td", problem.servers.join(", "), "long"),
    make("td", problem.message, "long"),
  ]), "");
}

/** @param {Item} status */
function showStatus(status) {
  view.status = status;
  at("server").textContent = `${status.server_id} · ${status.version} · data format ${status.data_format} · ${status.adapter}`;
  at("figures").hidden = false;
  at("login").hidden = Boolean(status.dev);
  const [look, text] = health(status);
  at("health").className = look;
  if (at("health").textContent !== text) at("health").textContent = text;
  showProblems(status.problems ?? []);
  at("members-section").hidden = status.members.length === 0;
  fill("members", status.members.map((/** @type {Item} */ member) => [
    make("td", member.server_id ?? "?"),
    make("td", member.server_id === status.leader ? "leader" : member.voter ? "follower" : "learner"),
    make("td", member.reachable ? "yes" : "no", member.reachable ? "" : "bad"),
    make("td", member.lag === null ? "?" : member.lag),
    make("td", member.addr),
  ]), "");
  fill("servers", status.servers.map((/** @type {Item} */ server) => [
    make("td", server.serverId),
    make("td", server.status, server.status === "online" ? "" : "warn"),
    make("td", `${server.roomCount} of ${server.capacity}`),
    make("td", server.playerCount),
    ...loadCells(server.metadata.$load),
    make("td", `${server.address}:${server.port}`),
    make("td", server.serverId === status.server_id && token.value && !status.dev
      ? button("Drain", () => order("drain", { id: server.serverId }, `Move all rooms of ${server.serverId} to other servers? It then takes no players until it is restarted.`)) : ""),
  ]), status.registry_error ? "Unknown." : "No server is online.");
  at("room-count").textContent = `${status.rooms.total} in total`;
}

/** @param {Item} [load] */
function loadCells(load) {
  const mebibytes = (/** @type {number} */ bytes) => Math.round(bytes / 2 ** 20);
  return [
    make("td", load ? `${Math.round(load.utilisation * 100)}%` : "–", load?.isOverloaded ? "warn" : ""),
    make("td", load?.memoryBytes ? `${mebibytes(load.memoryBytes)} of ${mebibytes(load.memoryLimitBytes)} MiB` : "–"),
  ];
}

/** @param {Item} room */
function typeOf({ definedType, kind }) {
  if (kind === "ordinary") return definedType;
  return `${definedType} (${kind === "named" || kind === "single" ? `${kind} room` : kind})`;
}

/** @param {Item} room */
function stateOf({ state, isAsleep }) {
  return isAsleep ? "asleep" : state;
}

/** The tick time and the state size of a room. Only its own server knows them.
 * @param {Item} room @param {Item | null | undefined} stats @returns {[string, string]} */
function figures({ serverId }, stats) {
  const elsewhere = serverId === null ? "–" : `see the page of ${serverId}`;
  if (!stats) return [elsewhere, elsewhere];
  return [stats.tickMs === null ? "–" : `${stats.tickMs.toFixed(2)} ms`, stats.stateBytes === null ? "–" : `${(stats.stateBytes / 1024).toFixed(1)} KiB`];
}

/** The cell with a room's id, and with its key if the id encodes that.
 * @param {Item} room */
function nameOf({ roomId, key }) {
  const link = button(roomId, () => openRoom(roomId), "link");
  return key && !roomId.endsWith(`:${key}`) ? make("td", [link, make("div", key)], "long") : make("td", link);
}

/** @param {Item[]} rooms @param {Item} stats */
function showRooms(rooms, stats) {
  fill("rooms", rooms.slice(0, PAGE).map((room) => [
    nameOf(room),
    make("td", typeOf(room)),
    make("td", room.failure ? "cannot be restored" : room.isLocked ? `${stateOf(room)}, locked` : stateOf(room), room.failure ? "bad" : ""),
    make("td", room.serverId ?? "none"),
    make("td", `${room.playerCount} of ${room.maxPlayers}`),
    ...figures(room, Object.keys(stats).includes(room.roomId) ? stats[room.roomId] : null).map((text) => make("td", text)),
  ]), view.search ? "No room has this in its id or key." : "There are no rooms.");
  /** @type {HTMLButtonElement} */ (at("newer")).disabled = view.offset === 0;
  /** @type {HTMLButtonElement} */ (at("older")).disabled = rooms.length <= PAGE;
}

const KINDS = /** @type {Record<string, [string, string]>} */ ({
  "server:online": ["server online", "good"], "server:offline": ["server offline", "bad"],
  "server:draining": ["server draining", "warn"], "room:migrated": ["room migrated", ""],
  "room:failed": ["room could not be restored", "bad"], "room:expired": ["room expired", ""], leader: ["new leader", ""],
});

/** Whether a room has changed its server because that went offline. `earlier`: the events before, the newest first.
 * @param {Item} event @param {Item[]} earlier */
function isFailover(event, earlier) {
  const last = earlier.find(({ kind, serverId }) => kind.startsWith("server:") && event.detail.startsWith(`from ${serverId} `));
  return event.kind === "room:migrated" && last?.kind === "server:offline";
}

/** @param {Item[]} events */
function showEvents(events) {
  fill("events", events.slice(0, 50).map((event, i) => {
    const [text, look] = isFailover(event, events.slice(i)) ? ["room failed over", "warn"] : KINDS[event.kind] ?? [event.kind, ""];
    const room = event.roomId && event.count === 1 ? `${event.roomId}: ` : "";
    return [make("td", ago(event.at)), make("td", event.count > 1 ? `${text} (${event.count} times)` : text, look),
      make("td", event.serverId ?? ""), make("td", room + event.detail, "long")];
  }), "Nothing since this node was started.");
}

const CHARTS = /** @type {[string, string, string][]} */ ([
  ["connections", "players connected", ""], ["joins", "joins a second", ""], ["joinMs", "join latency", " ms"],
  ["messages", "messages a second", ""], ["commitMs", "commit latency", " ms"],
]);

/** @param {Item[]} samples */
function showCharts(samples) {
  at("charts").replaceChildren(...CHARTS.map(([field, name, unit]) => {
    const values = samples.map((sample) => /** @type {number} */ (sample[field]));
    const most = Math.max(...values, 1e-9);
    const line = document.createElementNS("http://www.w3.org/2000/svg", "path");
    const point = (/** @type {number} */ value, /** @type {number} */ i) => `${180 - values.length + i},${(40 - (38 * value) / most).toFixed(1)}`;
    line.setAttribute("d", values.length > 1 ? `M${values.map(point).join("L")}` : "M0,40");
    const chart = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    chart.setAttribute("viewBox", "0 0 180 41");
    chart.setAttribute("preserveAspectRatio", "none");
    chart.setAttribute("aria-hidden", "true");
    chart.append(line);
    const round = (/** @type {number} */ value) => (value >= 100 ? value.toFixed(0) : value.toFixed(value >= 10 || Number.isInteger(value) ? 0 : 1));
    const now = make("strong", values.length ? round(values[values.length - 1] ?? 0) + unit : "–");
    const label = now.textContent === "1" ? name.replace("s ", " ") : name;
    return make("figure", [make("figcaption", [now, ` ${label}; peak ${values.length ? round(most < 1e-6 ? 0 : most) + unit : "–"}`]), chart]);
  }));
}

/** @param {Item[]} scripts */
function showScripts(scripts) {
  at("scripts-section").hidden = scripts.length === 0;
  fill("scripts", scripts.map(({ roomType, memoryBytes, exceptions }) => {
    const counts = Object.entries(exceptions).map(([hook, count]) => `${hook}: ${count}`).join(", ");
    return [make("td", roomType), make("td", `${(memoryBytes / 2 ** 20).toFixed(1)} MiB`), make("td", counts || "none", counts ? "warn long" : "")];
  }), "");
}

/** @param {string} id */
async function openRoom(id) {
  view.room = id;
  at("room-title").textContent = id;
  at("room-state").hidden = true;
  // Another room's buttons may look the same.
  for (const part of ["room-players", "room-actions"]) at(part).replaceChildren();
  await showRoom();
  // A modal dialog covers everything outside it, and hides that from screen readers.
  at("room").append(at("notice"));
  /** @type {HTMLDialogElement} */ (at("room")).showModal();
}

async function showRoom() {
  const id = view.room;
  if (id === null) return;
  const { room, players, stats, live } = await ask(`room?id=${encodeURIComponent(id)}`);
  if (view.room !== id) return;
  at("room-problem").textContent = room.failure
    ? `No server could restore it in ${counted(room.failure.attempts, "attempt")}: ${room.failure.reason || "each server stopped during its attempt"}. It is kept and retried later.` : "";
  const [tick, size] = figures(room, stats);
  const facts = [["type", typeOf(room)], ...(room.key ? [["key", room.key]] : []), ["state", stateOf(room)], ["server", room.serverId ?? "none"],
    ["seats", `${room.seatCount} of ${room.maxPlayers} taken`], ["locked", room.isLocked ? "yes" : "no"],
    ["tick time", tick], ["state size", size],
    ["created", ago(room.createdAt)], ["saved", room.snapshotVersion === null ? "never" : counted(room.snapshotVersion, "time")],
    ["metadata", JSON.stringify(room.metadata)]];
  at("room-facts").replaceChildren(...facts.flatMap(([name, value]) => [make("dt", name), make("dd", value)]));
  replace("room-players", players.map((/** @type {string} */ player) => {
    const kick = () => order("kick", { id: player }, `Kick ${player}? The player can join again.`);
    const ban = () => order("kick", { id: player, banMs: "3600000" }, `Kick ${player}, and ban the player for an hour?`);
    return make("li", mayAct() ? [`${player} `, button("Kick", kick), " ", button("Ban for an hour", ban)] : player);
  }));
  replace("room-actions", mayAct() ? actions(room) : [make("small", "Enter the operators' token to make changes.")]);
  at("room-live-section").hidden = !live;
  if (live) replace("room-live", [live.error ?? stateText(live.state)]);
}

/** Indents a saved state. A script's own state is saved as one string, and comes first.
 * @param {unknown} saved */
function stateText(saved) {
  let own = "";
  const rest = JSON.stringify(saved, (key, value) => {
    if (key !== "state" || !value?.fields || typeof value.json !== "string") return value;
    try {
      own = JSON.stringify(JSON.parse(value.json), null, 2);
      return { ...value, json: undefined };
    } catch {
      return value;
    }
  }, 2);
  return own ? `${own}\n\nSaved with it:\n${rest}` : rest;
}

/** What an operator can do with a room.
 * @param {Item} room */
function actions(room) {
  const id = room.roomId;
  const others = (view.status?.servers ?? []).filter((/** @type {Item} */ server) => server.serverId !== room.serverId);
  const moves = room.serverId === null ? [] : others.map((/** @type {Item} */ server) =>
    button(`Move to ${server.serverId}`, () => order("move", { id, to: server.serverId })));
  const all = [
    room.isLocked ? button("Unlock", () => order("unlock", { id })) : button("Lock", () => order("lock", { id })),
    ...moves,
    button("Show snapshot", async () => {
      const saved = await order("state", { id });
      if (!saved) return;
      at("room-state").textContent = stateText(saved);
      at("room-state").hidden = false;
    }),
    ...(room.failure ? [button("Retry restore", () => order("retry", { id }))] : []),
    ...(view.status?.dev && room.serverId !== null ? [button("Crash", () => order("crash", { id }))] : []),
    button("Dispose", () => order("dispose", { id }, `Dispose of ${room.roomId} permanently? Its players leave, and its state is deleted.`)),
  ];
  return all.flatMap((made) => [made, " "]);
}

/** @param {string} refusal */
function askForToken(refusal) {
  const isFirst = !token.value && refusal.includes("missing");
  const text = isFirst ? "Enter the operators' token. The command “roomraft cert token” prints it." : `Refused: ${refusal}.`;
  if (at("health").textContent !== text) at("health").textContent = text;
  if (at("figures").hidden) return;
  at("figures").hidden = true;
  at("login").hidden = false;
  /** @type {HTMLDialogElement} */ (at("room")).close();
  token.focus();
}

let again = 0;
let refreshing = false;
async function refresh() {
  if (refreshing) return;
  refreshing = true;
  clearTimeout(again);
  try {
    const search = view.search ? `&search=${encodeURIComponent(view.search)}` : "";
    const rooms = ask(`rooms?limit=${PAGE + 1}&offset=${view.offset}${search}`)
      .then((found) => showRooms(found.rooms, found.stats ?? {}), (error) => fill("rooms", [], `The rooms cannot be read: ${error.message}`));
    const [events, history] = await Promise.all([ask("events"), ask("history"), ask("status").then(showStatus), rooms]);
    showEvents(events?.["events"]);
    showCharts(history?.["samples"]);
    showScripts(history?.["scripts"] ?? []);
    if (/** @type {HTMLDialogElement} */ (at("room")).open) await showRoom().catch((error) => (at("room-problem").textContent = error.message));
  } catch (error) {
    at("health").className = "bad";
    if (error instanceof NeedsToken) askForToken(error.message);
    else at("health").textContent = `This node does not answer: ${error instanceof Error ? error.message : error}`;
  }
  refreshing = false;
  again = setTimeout(refresh, document.hidden ? 10000 : 1000);
}

/** @param {number} offset */
function turn(offset) {
  view.offset = Math.max(0, offset);
  refresh();
}
at("newer").onclick = () => turn(view.offset - PAGE);
at("older").onclick = () => turn(view.offset + PAGE);
at("search").oninput = () => {
  view.search = /** @type {HTMLInputElement} */ (at("search")).value.trim();
  turn(0);
};
at("login").onsubmit = (event) => event.preventDefault();
token.oninput = () => {
  sessionStorage.setItem("token", token.value);
  refresh();
};
at("room").addEventListener("close", () => {
  view.room = null;
  document.body.append(at("notice"));
});
document.addEventListener("visibilitychange", () => document.hidden || refresh());
refresh();
