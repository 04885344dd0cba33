// Node 26 drops a U+FEFF that follows a character which was split between two chunks, although only the first of a stream
// is a BOM. It keeps to the standard if each chunk is one byte.
export class TextDecoder extends globalThis.TextDecoder {
  decode(input = new Uint8Array(), options = {}) {
    const bytes = ArrayBuffer.isView(input) ? new Uint8Array(input.buffer, input.byteOffset, input.byteLength) : new Uint8Array(input)
    const texts = Array.from(bytes, (byte) => super.decode(Uint8Array.of(byte), { stream: true }))
    return texts.join("") + super.decode(undefined, options)
  }
}
