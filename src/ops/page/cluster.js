// Shows the status: the cluster's health and totals, its problems, its nodes and its servers.
import { at, button, fill, make, replace } from "./dom.js";
import { known, token } from "./node.js";
import { order } from "./orders.js";
import { roomLink } from "./room_dialog.js";
import { counted, lastSeen } from "./words.js";

/** @typedef {import("./node.js").Item} Item */

/** From the last status that had them. */
let totals = "";

/** @param {Item} status */
export function showCluster(status) {
  replace("server", [`${status.server_id} · ${status.version} · reads data format ${status.data_format} · ${status.adapter}`]);
  if (!status.registry_error) totals = totalsOf(status);
  showProblems(status.problems ?? []);
  showMembers(status);
  showServers(status);
  replace("room-count", [status.registry_error ? "" : `${status.rooms.total} in total`]);
}

/** @param {Item | null} status @param {string} [silence] Why the node does not answer. */
export function showHealth(status, silence) {
  const [look, text] = status && !silence ? health(status) : ["bad", `This node does not answer: ${silence}.`];
  const spare = look === "good" && status?.spare_voters > 0 ? ` Node failures tolerated: ${status?.spare_voters}.` : "";
  const age = totals && (silence || status?.registry_error) ? "Last known: " : "";
  replace("health", [make("span", text, look), " ", age + totals + spare]);
}

/** A player who is in two rooms has two seats.
 * @param {Item} status */
function totalsOf(status) {
  const running = status.servers.filter((/** @type {Item} */ server) => statusOf(server, status) !== "unreachable");
  return `${counted(running.length, "server")}, ${counted(status.rooms.total, "room")}, ${counted(status.players.total, "seat")} taken.`;
}

/** How the cluster is, in words that the totals follow.
 * @param {Item} status @returns {[string, string]} */
function health(status) {
  const waiting = status.problems?.find((/** @type {Item} */ problem) => problem.kind === "waiting_server" && problem.servers.includes(status.server_id));
  if (waiting && status.servers.length === 0) return ["bad", `Starting: ${waiting.message}.`];
  if (!status.quorum) {
    return ["bad", status.role === "none" ? "The backend is unreachable." : "No quorum: writes fail and rooms are paused. Restart the missing nodes; if their disks are lost, see “roomraft recover”."];
  }
  if (status.registry_error) return ["bad", `The registry cannot be read: ${status.registry_error}.`];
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
  return ["good", "Healthy:"];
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
    make("td", problem.rooms.map(roomLink), "long"),
    make("td", problem.servers.join(", "), "long"),
    make("td", [problem.message, make("div", `See ${problem.runbook}`)], "long"),
  ]));
}

/** @param {Item} status */
function showMembers({ members, leader }) {
  at("members-section").hidden = members.length === 0;
  fill("members", members.map((/** @type {Item} */ member) => [
    make("td", member.server_id ?? "?", "id"),
    make("td", !member.reachable ? "–" : lastSeen(member.server_id === leader ? "leader" : member.voter ? "follower" : "learner")),
    known.isOld ? make("td", "?") : make("td", member.reachable ? "yes" : "no", member.reachable ? "" : "bad"),
    make("td", member.lag ?? "?"),
    make("td", member.addr),
  ]));
}

/** @param {Item} status */
function showServers(status) {
  fill("servers", status.servers.map((/** @type {Item} */ server) => {
    const [id, state] = [server.serverId, statusOf(server, status)];
    const question = `Drain ${id}? Its rooms move to other servers, and it takes no players until it is restarted.`;
    const drain = () => order("drain", { id }, { question, verb: "Drain", done: `Drained ${id}.` });
    return [
      make("td", id, "id"),
      make("td", lastSeen(state), state === "online" ? "" : state === "unreachable" ? "bad" : "warn"),
      make("td", `${server.roomCount} of ${server.capacity}`),
      make("td", server.playerCount),
      ...loadCells(state === "unreachable" ? undefined : server.metadata.$load),
      make("td", `${server.address}:${server.port}`),
      make("td", id === status.server_id && token.value && !status.dev ? button("Drain", drain) : ""),
    ];
  }), status.registry_error ? "Unknown." : "No server is online.");
}

/** Without a quorum nobody can change the registry, so it still lists dead servers as online.
 * @param {Item} server @param {Item} status */
function statusOf(server, { quorum, members }) {
  if (quorum) return server.status;
  return members.some((/** @type {Item} */ member) => member.server_id === server.serverId && member.reachable) ? "paused" : "unreachable";
}

/** @param {Item} [load] */
function loadCells(load) {
  const mebibytes = (/** @type {number} */ bytes) => Math.round(bytes / 2 ** 20);
  return [
    make("td", load ? `${Math.round(load.utilisation * 100)}%` : "–", load?.isOverloaded ? "warn" : ""),
    make("td", load?.memoryBytes ? `${mebibytes(load.memoryBytes)} of ${mebibytes(load.memoryLimitBytes)} MiB` : "–"),
  ];
}
