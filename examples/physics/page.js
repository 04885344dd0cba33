// Draws the positions that the room sends, and pushes the box that is nearest to a click.
import { createClient, showStatus } from "/roomraft.js"

/** @typedef {[x: number, y: number, angle: number]} Position */
/** @typedef {{ outline: [number, number][], paddle: Position, boxes: Position[] }} Positions */

const PIXELS_PER_METRE = 100

const text = /** @type {HTMLElement} */ (document.querySelector("p"))
const canvas = /** @type {HTMLCanvasElement} */ (document.querySelector("canvas"))
const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"))
const room = await createClient(location.host).joinOrCreate("yard").catch((error) => {
  text.textContent = `Cannot join: ${error.message}`
  throw error
})
showStatus(room)

canvas.addEventListener("pointerdown", ({ offsetX, offsetY }) => {
  const { boxes } = /** @type {Positions} */ (room.state)
  const scale = canvas.width / canvas.clientWidth / PIXELS_PER_METRE
  const x = offsetX * scale
  const y = (canvas.clientHeight - offsetY) * scale
  const distances = boxes.map((box) => Math.hypot(box[0] - x, box[1] - y))
  const index = distances.indexOf(Math.min(...distances))
  // Upwards, and away from the pointer.
  room.send("push", { index, direction: [boxes[index][0] - x, 0.5] })
})

function draw() {
  const { outline, paddle, boxes } = /** @type {Positions} */ (room.state)
  pen.clearRect(0, 0, canvas.width / PIXELS_PER_METRE, canvas.height / PIXELS_PER_METRE)
  pen.beginPath()
  pen.fillStyle = "#181d28"
  for (const [x, y] of outline) pen.lineTo(x, y)
  pen.fill()
  drawBody(paddle, 3.2, 0.3, "#c8d0e0")
  boxes.forEach((box, index) => drawBody(box, 0.6, 0.6, `hsl(${index * 47} 60% 62%)`))
  text.textContent = room.status === "playing" ? "Click a box to push it." : room.status
  requestAnimationFrame(draw)
}

/**
 * @param {Position} position
 * @param {number} width
 * @param {number} height
 * @param {string} colour
 */
function drawBody([x, y, angle], width, height, colour) {
  pen.save()
  pen.translate(x, y)
  pen.rotate(angle)
  pen.fillStyle = colour
  pen.fillRect(-width / 2, -height / 2, width, height)
  pen.restore()
}

// In metres, with y upwards.
pen.setTransform(PIXELS_PER_METRE, 0, 0, -PIXELS_PER_METRE, 0, canvas.height)
draw()
