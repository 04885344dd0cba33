// Builds the script and the styles into index.html. During an update, a browser may get the page from one node,
// and ask another node for a file that only the first one's release has.
const TAGS = /<script [^>]*src="([^"]+)"><\/script>|<link rel="stylesheet" [^>]*href="([^"]+)">/g

/** @type {import("vite").Plugin} */
export const inline = {
  name: "inline",
  // Several pages share chunks, which must stay files.
  apply: (config, { command }) => command === "build" && pagesOf(config).length === 1,
  // Other assets lie beside the page, so that relative addresses in the inlined code still find them.
  config: () => ({ build: { assetsDir: "", rolldownOptions: { output: { codeSplitting: false } } } }),
  generateBundle: {
    order: "post",
    handler(_options, files) {
      const page = /** @type {import("vite").Rolldown.OutputAsset} */ (files["index.html"])
      page.source = String(page.source).replace(TAGS, (tag, script, styles) => {
        const file = Object.values(files).find(({ fileName }) => (script ?? styles).endsWith(fileName))
        if (!file) return tag
        delete files[file.fileName]
        return file.type === "chunk" ? `<script type="module">${escaped(file.code)}</script>` : `<style>${file.source}</style>`
      })
    },
  },
}

/** @param {import("vite").UserConfig} config */
function pagesOf(config) {
  const input = config.build?.rolldownOptions?.input ?? config.build?.rollupOptions?.input ?? config.input ?? "index.html"
  return typeof input === "string" ? [input] : Object.values(input)
}

/**
 * HTML reads these two sequences even inside a script's strings.
 * @param {string} code
 */
function escaped(code) {
  return code.replace(/<\/(script)/gi, "<\\/$1").replaceAll("<!--", "<!\\x2d-")
}
