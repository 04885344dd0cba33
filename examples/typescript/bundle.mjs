// Bundles the rules into one script for `--room`, when this file is run or imported.
import { build } from "esbuild"

export const options = {
  entryPoints: ["src/rules.ts"],
  outfile: "dist/rooms/cards.js",
  bundle: true,
  format: "esm",
  target: "es2023",
  sourcemap: true,
}

// esbuild has printed the error.
await build(options).catch(() => process.exit(1))
