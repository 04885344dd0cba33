// The table of rooms, with its search and its pages.
import { at, fill, make } from "./dom.js";
import { ask, known } from "./node.js";
import { roomLink } from "./room_dialog.js";
import { figuresOf, stateOf, typeOf } from "./words.js";

/** @typedef {import("./node.js").Item} Item */

const PAGE = 50;
const search = /** @type {HTMLInputElement} */ (at("search"));
let offset = 0;
/** @type {Item} The last answer. */
let list = { rooms: [] };

/** @param {() => void} refresh Called when the operator asks for other rooms. */
export function onBrowse(refresh) {
  const turn = (/** @type {number} */ to) => {
    offset = Math.max(0, to);
    refresh();
  };
  at("newer").onclick = () => turn(offset - PAGE);
  at("older").onclick = () => turn(offset + PAGE);
  search.oninput = () => turn(0);
}

export async function loadRooms() {
  const text = search.value.trim();
  const path = `rooms?limit=${PAGE + 1}&offset=${offset}${text && `&search=${encodeURIComponent(text)}`}`;
  list = await ask(path).catch((error) => ({ ...list, error: error.message }));
  if (list.error || list.rooms.length || offset === 0) return;
  // The rooms of this page have ended.
  offset = Math.max(0, offset - PAGE);
  await loadRooms();
}

export function showRooms() {
  const { stats = {}, error } = list;
  // The last rooms stay only where the page marks them as old.
  const rooms = error && !known.isOld ? [] : list.rooms;
  const none = search.value.trim() ? "No room has this in its id or key." : "There are no rooms.";
  fill("rooms", rooms.slice(0, PAGE).map((/** @type {Item} */ room) => [
    nameOf(room),
    make("td", typeOf(room)),
    make("td", room.failure ? "cannot be restored" : room.isLocked ? `${stateOf(room)}, locked` : stateOf(room), room.failure ? "bad" : ""),
    make("td", room.serverId ?? "none", "id"),
    make("td", `${room.playerCount} of ${room.maxPlayers}`),
    ...figuresOf(room, Object.hasOwn(stats, room.roomId) ? stats[room.roomId] : null).map((text) => make("td", text)),
  ]), error ? `The rooms cannot be read: ${error}` : none);
  /** @type {HTMLButtonElement} */ (at("newer")).disabled = offset === 0;
  /** @type {HTMLButtonElement} */ (at("older")).disabled = rooms.length <= PAGE;
}

/** The cell with a room's id, and with its key if the id encodes that.
 * @param {Item} room */
function nameOf({ roomId, key }) {
  return make("td", [roomLink(roomId), ...(key && !roomId.endsWith(`:${key}`) ? [make("div", key)] : [])], "id");
}
