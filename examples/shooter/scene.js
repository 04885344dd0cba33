// Draws the arena.
import { HEIGHT, PILLAR_RADIUS, PILLARS, RADIUS, WIDTH } from "./rules.js"

/** @typedef {{ x: number, y: number }} Place */
/** @typedef {import("./types").Seen} Seen */

const HUES = [0, 25, 48, 85, 130, 270, 300, 330]
const OWN_HUE = 190

export class Scene {
  /** @type {{ since: number, ms: number, draw: (part: number) => void }[]} */
  #effects = []
  #ownId = ""
  #pen

  /** @param {HTMLCanvasElement} canvas */
  constructor(canvas) {
    this.canvas = canvas
    this.#pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d", { alpha: false }))
  }

  /** @param {string} by @param {Place} from @param {number} aim @param {number} length */
  addBeam(by, { x, y }, aim, length) {
    const along = (/** @type {number} */ far) => ({ x: x + Math.cos(aim) * far, y: y + Math.sin(aim) * far })
    this.#addEffect(260, (part) => {
      const tail = along(Math.min(RADIUS + length * part ** 2, length))
      this.#line(tail, along(length), 10, this.#color(by, 60, 0.25))
      this.#line(tail, along(length), 3, this.#color(by, 85))
    })
  }

  /** @param {import("./types").Shot} shot @param {boolean} isOwn */
  addHit({ x, y, aim, length, hit, is_fatal }, isOwn) {
    const [size, color] = [is_fatal ? 130 : 45, this.#color(hit ?? "", 70)]
    const at = { x: x + Math.cos(aim) * length, y: y + Math.sin(aim) * length }
    const sparks = Array.from({ length: size / 5 }, () => [Math.random() * 7, size * (0.4 + Math.random() * 0.6)])
    this.#addEffect(is_fatal ? 700 : 350, (part) => {
      for (const [angle, far] of sparks) {
        const out = far * Math.sqrt(part)
        this.#disc({ x: at.x + Math.cos(angle) * out, y: at.y + Math.sin(angle) * out }, 4, color)
      }
    })
    if (isOwn) this.#addEffect(300, () => this.#disc(at, WIDTH, "#ff303024"))
  }

  /** @param {Record<string, Seen>} fighters @param {string} ownId @param {Place} eye @param {number} span The height shown. */
  draw(fighters, ownId, eye, span) {
    const [pen, now, { width, height }] = [this.#pen, performance.now(), this.#resize()]
    // Never wider than what the server shows.
    const scale = Math.max(height / span, width / span / 1.8)
    this.#ownId = ownId
    pen.resetTransform()
    pen.fillStyle = "#07090f"
    pen.fillRect(0, 0, width, height)
    pen.setTransform(scale, 0, 0, scale, width / 2 - eye.x * scale, height / 2 - eye.y * scale)
    this.#drawArena()
    for (const [id, fighter] of Object.entries(fighters)) this.#drawFighter(id, fighter)
    this.#effects = this.#effects.filter(({ since, ms }) => now - since < ms)
    for (const { since, ms, draw } of this.#effects) {
      pen.globalAlpha = 1 - (now - since) / ms
      draw((now - since) / ms)
    }
    pen.globalAlpha = 1
  }

  #resize() {
    const { canvas } = this
    const [width, height] = [innerWidth, innerHeight].map((side) => Math.round(side * devicePixelRatio))
    return canvas.width === width && canvas.height === height ? canvas : Object.assign(canvas, { width, height })
  }

  #drawArena() {
    const pen = this.#pen
    pen.fillStyle = "#3b5bdb"
    pen.fillRect(-4, -4, WIDTH + 8, HEIGHT + 8)
    pen.fillStyle = "#10162a"
    pen.fillRect(0, 0, WIDTH, HEIGHT)
    pen.fillStyle = "#1a2340"
    for (let x = 100; x < WIDTH; x += 100) pen.fillRect(x - 1, 0, 2, HEIGHT)
    for (let y = 100; y < HEIGHT; y += 100) pen.fillRect(0, y - 1, WIDTH, 2)
    for (const [x, y] of PILLARS) {
      this.#disc({ x: x + 10, y: y + 12 }, PILLAR_RADIUS, "#0007")
      this.#disc({ x, y }, PILLAR_RADIUS, "#3b5bdb")
      this.#disc({ x, y }, PILLAR_RADIUS - 4, "#1f2b55")
      this.#disc({ x, y }, PILLAR_RADIUS - 28, "#27366b")
    }
  }

  /** @param {string} id @param {Seen} fighter */
  #drawFighter(id, fighter) {
    const [pen, { x, y, aim, name, health }] = [this.#pen, fighter]
    this.#disc(fighter, RADIUS + 9, this.#color(id, 60, 0.16))
    this.#line(fighter, { x: x + Math.cos(aim) * 33, y: y + Math.sin(aim) * 33 }, 9, this.#color(id, 82))
    this.#disc(fighter, RADIUS, this.#color(id, 60))
    this.#disc(fighter, 9, this.#color(id, 88))
    for (let pip = 0; pip < 3; pip++) {
      pen.fillStyle = pip < health ? this.#color(id, 70) : "#ffffff20"
      pen.fillRect(x - 22 + pip * 15, y + 38, 13, 5)
    }
    Object.assign(pen, { fillStyle: "#dfe6f7", font: "600 15px system-ui, sans-serif", textAlign: "center" })
    pen.fillText(name, x, y - 40)
  }

  /** @param {number} ms @param {(part: number) => void} draw */
  #addEffect(ms, draw) {
    // A hidden page draws nothing, so nothing would remove them.
    if (!document.hidden) this.#effects.push({ since: performance.now(), ms, draw })
  }

  /** @param {string} id @param {number} lightness */
  #color(id, lightness, alpha = 1) {
    const hash = [...id].reduce((sum, letter) => sum + letter.charCodeAt(0), 0)
    return `hsl(${id === this.#ownId ? OWN_HUE : HUES[hash % HUES.length]} 90% ${lightness}% / ${alpha})`
  }

  /** @param {Place} at @param {number} radius @param {string} color */
  #disc({ x, y }, radius, color) {
    const pen = this.#pen
    pen.fillStyle = color
    pen.beginPath()
    pen.arc(x, y, radius, 0, 2 * Math.PI)
    pen.fill()
  }

  /** @param {Place} from @param {Place} to @param {number} lineWidth @param {string} strokeStyle */
  #line(from, to, lineWidth, strokeStyle) {
    const pen = Object.assign(this.#pen, { lineWidth, strokeStyle, lineCap: "round" })
    pen.beginPath()
    pen.moveTo(from.x, from.y)
    pen.lineTo(to.x, to.y)
    pen.stroke()
  }
}
