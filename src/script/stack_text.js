// The `toString` of the frames that `Error.prepareStackTrace` gets. It writes them as the engine does.

(/** @this {Record<string, () => unknown>[]} */ function () {
  let text = ""
  for (const site of this) {
    const place = site.isNative() ? "native" : `${site.getFileName()}:${site.getLineNumber()}:${site.getColumnNumber()}`
    text += `    at ${site.getFunctionName() || "<anonymous>"} (${place})\n`
  }
  return text
})
