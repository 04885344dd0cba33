// The dialog of one room: its facts, its players, its state, and what an operator can do with it.
import { at, button, keyed, make, replace } from "./dom.js";
import { ask, isRefusal, known, mayAct } from "./node.js";
import { order } from "./orders.js";
import { ago, counted, figuresOf, stateOf, typeOf } from "./words.js";

/** @typedef {import("./node.js").Item} Item */

const dialog = /** @type {HTMLDialogElement} */ (at("room"));
/** @type {string | null} */
let shownId = null;

dialog.addEventListener("close", () => {
  // The event comes late, when the next room may be open.
  if (dialog.open) return;
  shownId = null;
  document.body.append(at("notice"));
});

/** A room's id, which opens its dialog unless the operator has only selected it.
 * @param {string} id */
export function roomLink(id) {
  const link = button(id, () => {}, "link");
  link.onclick = ({ detail, currentTarget }) => {
    const selection = getSelection();
    if (!detail || !selection?.toString() || !selection.containsNode(/** @type {Node} */ (currentTarget), true)) openRoom(id);
  };
  return link;
}

/** @param {string} id */
function openRoom(id) {
  shownId = id;
  at("room-title").textContent = id;
  at("room-state").hidden = at("room-details").hidden = true;
  replace("room-problem", []);
  // A modal dialog covers everything outside it, and hides that from screen readers.
  dialog.append(at("notice"));
  dialog.showModal();
  refreshRoom();
}

export async function refreshRoom() {
  const id = shownId;
  if (id === null) return;
  try {
    const answer = await ask(`room?id=${encodeURIComponent(id)}`);
    if (shownId === id) showRoom(answer);
  } catch (error) {
    if (shownId !== id) return;
    const hasEnded = isRefusal(error, 404);
    if (hasEnded) at("room-details").hidden = true;
    replace("room-problem", [hasEnded ? "This room has ended." : `This may be out of date: ${/** @type {Error} */ (error).message}.`]);
  }
}

/** @param {Item} answer */
function showRoom({ room, players, stats, live }) {
  replace("room-problem", [room.failure
    ? `No server could restore it in ${counted(room.failure.attempts, "attempt")}: ${room.failure.reason || "each server stopped during its attempt"}. It is kept and retried later.` : ""]);
  const [tick, size] = figuresOf(room, stats);
  const facts = [["type", typeOf(room)], ...(room.key ? [["key", room.key]] : []), ["state", stateOf(room)], ["server", room.serverId ?? "none"],
    ["seats", `${room.seatCount} of ${room.maxPlayers} taken`], ["locked", room.isLocked ? "yes" : "no"],
    ["tick time", tick], ["state size", size],
    ["created", ago(room.createdAt)], ["saved", room.snapshotVersion === null ? "never" : counted(room.snapshotVersion, "time")],
    ["metadata", JSON.stringify(room.metadata)]];
  replace("room-facts", facts.flatMap(([name, value]) => [make("dt", name), make("dd", value)]));
  replace("room-players", players.map(playerItem));
  replace("room-actions", mayAct() ? actions(room) : [make("small", "Enter the operators' token to make changes.")]);
  at("room-live-section").hidden = !live;
  // Line by line, so that a change of one leaves a selection in another.
  if (live) replace("room-live", (live.error ?? stateText(live.state)).split(/^/m));
  at("room-details").hidden = false;
}

/** @param {string} id */
function playerItem(id) {
  const kick = { question: `Kick ${id}? The player can join again.`, verb: "Kick", done: `Kicked ${id}. The player can join again.` };
  const ban = { question: `Ban ${id} for an hour? The player leaves at once.`, verb: "Ban", done: `Banned ${id} for an hour.` };
  const buttons = [
    button("Kick", () => order("kick", { id, reason: "kicked by an operator" }, kick)),
    button("Ban for an hour", () => order("kick", { id, reason: "banned by an operator", banMs: "3600000" }, ban)),
  ];
  return keyed(id, make("li", [make("span", id), ...(mayAct() ? buttons : [])]));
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
  const others = (known.status?.servers ?? []).filter((/** @type {Item} */ server) => server.serverId !== room.serverId);
  const moves = room.serverId === null ? [] : others.map((/** @type {Item} */ server) =>
    button(`Move to ${server.serverId}`, () => order("move", { id, to: server.serverId })));
  const question = `Dispose of ${id} permanently? Its players leave, and its state is deleted.`;
  return [
    keyed("lock", room.isLocked ? button("Unlock", () => order("unlock", { id })) : button("Lock", () => order("lock", { id }))),
    ...moves,
    button("Show snapshot", async () => {
      const saved = await order("state", { id });
      if (!saved || shownId !== id) return;
      at("room-state").textContent = stateText(saved);
      at("room-state").hidden = false;
    }),
    ...(room.failure ? [button("Retry restore", () => order("retry", { id }))] : []),
    ...(known.status?.dev && room.serverId !== null ? [button("Crash", () => order("crash", { id }))] : []),
    button("Dispose", () => order("dispose", { id }, { question, verb: "Dispose", done: `Disposed of ${id}.` })),
  ];
}
