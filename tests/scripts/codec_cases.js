// Uses the text codecs on generated input. Node and a room must give the same results.
/* global TextDecoder, TextEncoder */

/** The edges of UTF-8's ranges, a BOM, and whole characters of each length. */
const BYTES = [
  ...[0, 0x41, 0x7f, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc0, 0xc2, 0xdf, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0xf5, 0xff].map((byte) => [byte]),
  [0xed, 0xa0, 0x80], [0xf0, 0x9f, 0xa6],
]
const CHARACTERS = [[0x61], [0xc3, 0xa9], [0xe2, 0x99, 0xa0], [0xef, 0xbb, 0xbf], [0xef, 0xbf, 0xbd], [0xf0, 0x9f, 0xa6, 0x8a]]
const UNITS = ["\0", "a", "é", "ÿ", "♠", "\ufeff", "\ud7ff", "\ud83e", "\udd8a", "🦊"]

/** @param {number} seed */
export function results(seed) {
  const below = (limit) => (seed = (seed * 48271) % 2147483647) % limit
  const some = (choices) => Array.from({ length: below(7) }, () => choices[below(choices.length)])
  return Array.from({ length: 50 }, () => {
    const bytes = some(below(2) ? CHARACTERS : [...BYTES, ...CHARACTERS]).flat()
    const options = { fatal: below(3) === 0, ignoreBOM: below(3) === 0 }
    const cuts = [below(bytes.length + 1), below(bytes.length + 1)].sort((one, other) => one - other)
    return { bytes, options, cuts, decoded: decoded(bytes, options, cuts), encoded: encoded(some(UNITS).join(""), below(12)) }
  })
}

function decoded(bytes, options, [first, second]) {
  const { buffer } = new Uint8Array([0xff, ...bytes, 0xff])
  const decoder = new TextDecoder("utf-8", options)
  const texts = []
  try {
    texts.push(decoder.decode(new Uint8Array(buffer, 1, first), { stream: true }))
    texts.push(decoder.decode(new DataView(buffer, 1 + first, second - first), { stream: true }))
    texts.push(decoder.decode(buffer.slice(1 + second, -1)))
    texts.push(decoder.decode(new Uint8Array(bytes)), decoder.decode())
  } catch (error) {
    texts.push(error.name)
  }
  return texts
}

function encoded(text, space) {
  const encoder = new TextEncoder()
  const target = new Uint8Array(space + 2)
  const counts = encoder.encodeInto(text, target.subarray(1, -1))
  return { whole: [...encoder.encode(text)], ...counts, target: [...target] }
}
