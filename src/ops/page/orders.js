// Sends what an operator orders, asks first where that destroys something, and tells the result.
import { at } from "./dom.js";
import { post, Refusal } from "./node.js";
import { counted } from "./words.js";

/** @typedef {import("./node.js").Item} Item */
/** @typedef {{ question: string, verb: string, done: string }} Wording */

/** Gets the event `answered` after each order. */
export const orders = new EventTarget();

/** @param {string} action @param {Record<string, string>} details @param {Wording} [wording] @returns {Promise<Item | null>} */
export async function order(action, details, wording) {
  if (wording && !(await agreed(wording))) return null;
  tell("Working …");
  try {
    const answer = await post(action, details);
    tell(outcome(action, answer) ?? wording?.done ?? "Done.");
    return answer;
  } catch (error) {
    if (error instanceof Refusal) tell(`${error.status >= 500 ? "Not confirmed" : "Not done"}: ${error.message}`);
    else tell("The node has not answered. It may still happen.");
    return null;
  } finally {
    orders.dispatchEvent(new Event("answered"));
  }
}

/** The result of an order that is not simply done.
 * @param {string} action @param {Item} answer */
function outcome(action, answer) {
  if (action === "kick" && answer.roomId === null) return `Banned ${answer.playerId}, who was in no room.`;
  if (action === "retry") return answer.hadFailed ? "The restore is tried again now." : "Nothing to retry: the room has not failed.";
  const stayed = action === "drain" ? answer.rooms.filter((/** @type {Item} */ room) => room.fate === "stayed") : [];
  return stayed.length ? `Not done: the server still has ${counted(stayed.length, "room")} (${stayed[0].reason}).` : null;
}

/** @param {Wording} wording @returns {Promise<boolean>} */
function agreed({ question, verb }) {
  const dialog = /** @type {HTMLDialogElement} */ (at("ask"));
  at("ask-text").textContent = question;
  at("ask-yes").textContent = verb;
  dialog.showModal();
  return new Promise((resolve) => {
    at("ask-yes").onclick = () => resolve(true);
    // The event comes late, when the next question may be open.
    dialog.onclose = () => dialog.open || resolve(false);
  });
}

let silence = 0;
/** @param {string} text */
function tell(text) {
  at("notice").textContent = text;
  clearTimeout(silence);
  silence = setTimeout(() => (at("notice").textContent = ""), 6000);
}
