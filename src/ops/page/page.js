// The operators' page. It asks its node for the figures every second, and marks them as old if none come.
import { showCharts, showEvents, showScripts } from "./activity.js";
import { showCluster, showHealth } from "./cluster.js";
import { at, make, replace } from "./dom.js";
import { ask, isRefusal, known, token } from "./node.js";
import { orders } from "./orders.js";
import { refreshRoom } from "./room_dialog.js";
import { loadRooms, onBrowse, showRooms } from "./rooms.js";
import { duration } from "./words.js";

let answeredAt = 0;
let timer = 0;
let isRefreshing = false;
let isDue = false;

async function refresh() {
  isDue = isRefreshing;
  if (isRefreshing) return;
  isRefreshing = true;
  clearTimeout(timer);
  try {
    await Promise.all([load(), refreshRoom()]);
  } catch (error) {
    if (isRefusal(error, 403)) askForToken(error.message);
    else show(/** @type {Error} */ (error).message);
  }
  isRefreshing = false;
  timer = setTimeout(refresh, isDue ? 0 : document.hidden ? 10000 : 1000);
}

async function load() {
  // A backend that hangs delays the rooms, but not the status, which says so.
  const rooms = loadRooms().catch(() => {});
  const [status, { events }, history] = await Promise.all([ask("status"), ask("events"), ask("history")]);
  known.status = status;
  answeredAt = Date.now();
  at("figures").hidden = false;
  at("login").hidden = Boolean(status.dev);
  show();
  showEvents(events);
  showCharts(history.samples);
  showScripts(history.scripts ?? []);
  await rooms;
  showRooms();
}

/** @param {string} [silence] Why the node does not answer. */
function show(silence) {
  known.isOld = silence !== undefined;
  at("figures").classList.toggle("old", known.isOld);
  replace("age", known.isOld && known.status ? [`These figures are ${duration(Math.round((Date.now() - answeredAt) / 1000))} old.`] : []);
  if (known.status) showCluster(known.status);
  showHealth(known.status, silence);
  if (known.isOld) showRooms();
}

/** @param {string} refusal */
function askForToken(refusal) {
  const isFirst = !token.value && refusal.includes("missing");
  const text = isFirst ? "Enter the operators' token. The command “roomraft cert token” prints it." : `Refused: ${refusal}.`;
  replace("health", [make("span", text, "bad")]);
  replace("age", []);
  if (at("figures").hidden) return;
  at("figures").hidden = true;
  at("login").hidden = false;
  /** @type {HTMLDialogElement} */ (at("room")).close();
  token.focus();
}

token.value = sessionStorage.getItem("token") ?? "";
token.oninput = () => {
  sessionStorage.setItem("token", token.value);
  refresh();
};
at("login").onsubmit = (event) => event.preventDefault();
onBrowse(refresh);
orders.addEventListener("answered", refresh);
document.addEventListener("visibilitychange", () => document.hidden || refresh());
refresh();
