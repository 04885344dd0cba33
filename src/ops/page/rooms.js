// The table of rooms, with its search and its pages.
import { at, fill, make } from "./dom.js";
import { ask, known } from "./node.js";
import { roomLink } from "./room_dialog.js";
import { figuresOf, stateOf, typeOf } from "./words.js";

/** @typedef {import("./node.js").Item} Item */

const PAGE = 50;
/** A search begins once the operator has not typed for this long. */
const TYPING_PAUSE_MS = 300;
const search = /** @type {HTMLInputElement} */ (at("search"));
/** What the operator has asked for. A search may read the ids of all rooms, so it runs once, and sets `found`.
 * @type {{ text: string, offset: number, found?: { ids: string[], hasMore: boolean } }} */
let wanted = { text: "", offset: 0 };
/** @type {Item} The last answer, and whether it has a next page. */
let list = { rooms: [] };

/** @param {() => void} refresh Called when the operator asks for other rooms. */
export function onBrowse(refresh) {
  let typing = 0;
  const turn = (/** @type {number} */ offset) => {
    clearTimeout(typing);
    wanted = { text: search.value.trim(), offset: Math.max(0, offset) };
    refresh();
  };
  at("newer").onclick = () => turn(wanted.offset - PAGE);
  at("older").onclick = () => turn(wanted.offset + PAGE);
  search.oninput = () => {
    clearTimeout(typing);
    typing = setTimeout(() => turn(0), TYPING_PAUSE_MS);
  };
  search.onkeydown = ({ key }) => void (key === "Enter" && turn(0));
  wanted.text = search.value.trim();
}

export async function loadRooms() {
  const asked = wanted;
  list = await read(asked).catch((error) => ({ ...list, error: error.message }));
  if (list.error || list.rooms.length || asked.offset === 0 || asked !== wanted) return;
  // The rooms of this page have ended.
  wanted = { text: asked.text, offset: Math.max(0, asked.offset - PAGE) };
  await loadRooms();
}

/** @param {typeof wanted} asked @returns {Promise<Item>} */
async function read(asked) {
  const { text, offset, found } = asked;
  if (found) return { ...(await ask(`rooms?ids=${encodeURIComponent(found.ids.join("\n"))}`)), hasMore: found.hasMore };
  const answer = await ask(`rooms?limit=${PAGE + 1}&offset=${offset}${text && `&search=${encodeURIComponent(text)}`}`);
  const [rooms, hasMore] = [answer.rooms.slice(0, PAGE), answer.rooms.length > PAGE];
  if (text) asked.found = { ids: rooms.map((/** @type {Item} */ room) => room.roomId), hasMore };
  return { ...answer, rooms, hasMore };
}

export function showRooms() {
  const { stats = {}, error } = list;
  // The last rooms stay only where the page marks them as old.
  const rooms = error && !known.isOld ? [] : list.rooms;
  const none = wanted.text ? "No room has this in its id or key." : "There are no rooms.";
  fill("rooms", rooms.map((/** @type {Item} */ room) => [
    nameOf(room),
    make("td", typeOf(room)),
    make("td", room.failure ? "cannot be restored" : room.isLocked ? `${stateOf(room)}, locked` : stateOf(room), room.failure ? "bad" : ""),
    make("td", room.serverId ?? "none", "id"),
    make("td", `${room.playerCount} of ${room.maxPlayers}`),
    ...figuresOf(room, Object.hasOwn(stats, room.roomId) ? stats[room.roomId] : null).map((text) => make("td", text)),
  ]), error ? `The rooms cannot be read: ${error}` : none);
  /** @type {HTMLButtonElement} */ (at("newer")).disabled = wanted.offset === 0;
  /** @type {HTMLButtonElement} */ (at("older")).disabled = rooms.length === 0 || !list.hasMore;
  at("search-hint").hidden = !wanted.text;
}

/** The cell with a room's id, and with its key if the id encodes that.
 * @param {Item} room */
function nameOf({ roomId, key }) {
  return make("td", [roomLink(roomId), ...(key && !roomId.endsWith(`:${key}`) ? [make("div", key)] : [])], "id");
}
