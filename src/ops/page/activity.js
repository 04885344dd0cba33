// Shows what has happened: recent events, this server's charts, and the figures of its scripts.
import { at, fill, make, replace } from "./dom.js";
import { ago } from "./words.js";

/** @typedef {import("./node.js").Item} Item */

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
export function showEvents(events) {
  fill("events", events.slice(0, 50).map((event, i) => {
    const [text, look] = isFailover(event, events.slice(i)) ? ["room failed over", "warn"] : KINDS[event.kind] ?? [event.kind, ""];
    const room = event.roomId && event.count === 1 ? `${event.roomId}: ` : "";
    return [make("td", ago(event.at)), make("td", event.count > 1 ? `${text} (${event.count} times)` : text, look),
      make("td", event.serverId ?? ""), make("td", room + event.detail, "long")];
  }), "Nothing since this node was started.", events.map(({ at: time, kind }) => `${time} ${kind}`));
}

const CHARTS = /** @type {[string, string, string][]} */ ([
  ["connections", "connections open", ""], ["joins", "joins a second", ""], ["joinMs", "join latency", " ms"],
  ["messages", "messages a second", ""], ["commitMs", "commit latency", " ms"],
]);

/** @param {Item[]} samples */
export function showCharts(samples) {
  replace("charts", CHARTS.map(([field, name, unit]) => {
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
export function showScripts(scripts) {
  at("scripts-section").hidden = scripts.length === 0;
  fill("scripts", scripts.map(({ roomType, memoryBytes, exceptions }) => {
    const counts = Object.entries(exceptions).map(([hook, count]) => `${hook}: ${count}`).join(", ");
    return [make("td", roomType), make("td", `${(memoryBytes / 2 ** 20).toFixed(1)} MiB`), make("td", counts || "none", counts ? "warn long" : "")];
  }));
}
