import { nanoid } from "nanoid"
import { v4, v5, v7, validate } from "uuid"
import * as Y from "yjs"

export default {
  inputs: {
    run: (room, player, code) => globalThis.eval(code),
    nanoid: () => [nanoid().length, nanoid() === nanoid()],
    uuid: () => [validate(v4()), validate(v7()), v5("www.example.com", v5.DNS)],
    yjs(room, player, text) {
      const written = new Y.Doc()
      const read = new Y.Doc()
      written.getText().insert(0, text)
      Y.applyUpdate(read, Y.encodeStateAsUpdate(written))
      return read.getText().toString()
    },
  },
}
