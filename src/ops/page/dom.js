// Builds and updates elements. Everything is set as text, never as HTML: names come from players and games.

/** @template {HTMLElement} T @param {string} id @returns {T} */
export const at = (id) => /** @type {T} */ (document.getElementById(id));

/** An element with text or children.
 * @param {string} tag @param {string | number | Node | (string | Node)[]} [content] @param {string} [look] */
export function make(tag, content = "", look = "") {
  const element = document.createElement(tag);
  if (look) element.className = look;
  element.append(...(Array.isArray(content) ? content : [content instanceof Node ? content : String(content)]));
  return element;
}

/** Says what an element stands for, so that {@link replace} never turns it into another room's or player's.
 * @param {string} key @param {HTMLElement} element */
export function keyed(key, element) {
  element.dataset.key = key;
  return element;
}

/** @param {string} text @param {() => unknown} act @param {string} [look] */
export function button(text, act, look = "") {
  const made = /** @type {HTMLButtonElement} */ (make("button", text, look));
  made.type = "button";
  made.onclick = act;
  return keyed(text, made);
}

/** Fills a table. By default a row's key is the text of its first cell.
 * @param {string} id @param {HTMLElement[][]} rows @param {string} [none] @param {string[]} [keys] */
export function fill(id, rows, none = "", keys = rows.map(([first]) => first.textContent ?? "")) {
  const nothing = make("td", none, "long");
  nothing.setAttribute("colspan", "9");
  replace(id, rows.length ? rows.map((cells, i) => keyed(keys[i], make("tr", cells))) : [make("tr", nothing)]);
}

/** Gives an element this content. It changes only what differs, so the focus and the selection stay, and no click is lost.
 * @param {string} id @param {(Node | string)[]} content */
export function replace(id, content) {
  updateChildren(at(id), make("div", content));
}

/** @param {Node} shown @param {Node} wanted */
function updateChildren(shown, wanted) {
  const children = [...wanted.childNodes];
  const keys = new Set(children.map(keyOf));
  for (const child of [...shown.childNodes]) if (!keys.has(keyOf(child))) child.remove();
  children.forEach((child, i) => {
    const old = shown.childNodes[i] ?? null;
    if (old && keyOf(old) === keyOf(child)) update(old, child);
    else shown.insertBefore(child, old);
  });
  while (shown.childNodes.length > children.length) shown.lastChild?.remove();
}

/** @param {Node} node */
function keyOf(node) {
  return `${node.nodeName} ${node instanceof HTMLElement ? node.dataset.key : ""}`;
}

/** @param {Node} shown @param {Node} wanted Of the same kind. */
function update(shown, wanted) {
  if (shown instanceof Text && wanted instanceof Text && shown.data !== wanted.data) shown.data = wanted.data;
  if (!(shown instanceof Element && wanted instanceof Element)) return;
  for (const name of shown.getAttributeNames()) if (!wanted.hasAttribute(name)) shown.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  if (shown instanceof HTMLElement && wanted instanceof HTMLElement) shown.onclick = wanted.onclick;
  updateChildren(shown, wanted);
}
