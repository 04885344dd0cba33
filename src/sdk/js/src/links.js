// What players type or paste where a page asks for a room.

/** An invitation has the id or code after its `#`. An id may contain `#` too, but has its type and a colon before any `/`. */
const INVITATION = /(?:(?:^|\s)(?:https?:\/\/|(?:localhost|[\w-]+(?:\.[\w-]+)+)(?::\d+)?\/)[^#\s]*|^\s*)#(\S+?)[.,!)]*(?:\s|$)/i
/** The id of a private room is its type and its code. */
const PRIVATE_ID = /^[^:]+-([A-Z2-9]{8})$/

/** @param {string} text */
export function roomIn(text) {
  return INVITATION.exec(text)?.[1] ?? text
}

/**
 * The normalized texts that name a private room; none for another room.
 * @param {string} roomId
 */
export function codeIn(roomId) {
  return Array.from(PRIVATE_ID.exec(roomId) ?? [], normalized)
}

/**
 * The server ignores case, spaces and dashes in a code.
 * @param {unknown} code
 */
export function normalized(code) {
  return String(code).replace(/[\s\u2010-\u2015-]/g, "").toUpperCase()
}
