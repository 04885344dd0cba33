import react from "@vitejs/plugin-react"
import { inline } from "./inline.mjs"

export default {
  plugins: [react(), inline],
  build: { outDir: "dist/web" },
  // The terminal also shows the room's errors.
  clearScreen: false,
  // The page connects to its own host: Vite here, and a node once it is built.
  server: { proxy: { "^/play$": { target: `ws://${process.env.ROOMRAFT_GATEWAY ?? "127.0.0.1:3000"}`, ws: true } } },
}
