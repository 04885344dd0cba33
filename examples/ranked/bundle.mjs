// Bundles the rules into one script for each room type, when this file is run or imported.
import { build } from "esbuild"

const TYPES = ["duel", "profile", "board"]

export const gameFlags = ["--guests", ...TYPES.flatMap((type) => ["--room", `${type}=dist/rooms/${type}.js`])]
export const options = {
  entryPoints: TYPES.map((type) => `src/${type}.ts`),
  outdir: "dist/rooms",
  bundle: true,
  format: "esm",
  target: "es2023",
  sourcemap: true,
}

// esbuild has printed the error.
await build(options).catch(() => process.exit(1))
