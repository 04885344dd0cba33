// Checks that the page's step does what the server's does: `node examples/shooter/agree.mjs`.
import { readFileSync } from "node:fs"
import { checkSteps } from "../../src/gateway/web/roomraft-steps.js"
import { step } from "./rules.js"

const trace = JSON.parse(readFileSync(new URL("trace.json", import.meta.url), "utf8"))
checkSteps(trace, { read: (room) => room.own.me, step })
