// Cocos and WeChat have neither `TextDecoder` nor `TextEncoder`.

/** Engines limit the number of a call's arguments. */
const CHUNK_LENGTH = 4_096

/**
 * Decodes valid UTF-8, which is all that servers send.
 * @param {Uint8Array} bytes @param {number} start @param {number} end
 */
export function decodeUtf8(bytes, start, end) {
  // Much faster for long texts.
  if (end - start > CHUNK_LENGTH && globalThis.TextDecoder) {
    return new globalThis.TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes.subarray(start, end))
  }
  let text = ""
  for (let at = start; at < end; ) {
    const points = []
    while (at < end && points.length < CHUNK_LENGTH) {
      const first = bytes[at++]
      let following = first < 0x80 ? 0 : first < 0xe0 ? 1 : first < 0xf0 ? 2 : 3
      let point = following ? first & (0x3f >> following) : first
      while (following--) point = (point << 6) | (bytes[at++] & 0x3f)
      points.push(point)
    }
    text += String.fromCodePoint(...points)
  }
  return text
}

/** @param {string} json Its surrogates come in pairs: `JSON.stringify` escapes single ones. */
export function utf8Length(json) {
  let length = 0
  for (let at = 0; at < json.length; at++) {
    const unit = json.charCodeAt(at)
    const isSurrogate = unit >= 0xd800 && unit < 0xe000
    length += unit < 0x80 ? 1 : unit < 0x800 || isSurrogate ? 2 : 3
  }
  return length
}
