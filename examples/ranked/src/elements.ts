// The few things that the page does with its elements.

/** Shows an element until the promise settles. */
export function showUntil<Outcome>(id: string, outcome: Promise<Outcome>) {
  element(id).hidden = false
  return outcome.finally(() => (element(id).hidden = true))
}

export function clickOn(id: string) {
  return new Promise<void>((resolve) => (element(id).onclick = () => resolve()))
}

export function element<Kind extends HTMLElement>(id: string) {
  return document.getElementById(id) as Kind
}

export function setText(id: string, text: string) {
  element(id).textContent = text
}

export function setList(id: string, lines: string[]) {
  element(id).replaceChildren(...lines.map((textContent) => Object.assign(document.createElement("li"), { textContent })))
}
