// Lints the JavaScript and TypeScript that tests/check/lints.sh names. Run from the repository's root; see .github/CONTRIBUTING.md.

// These are installed with ESLint, outside the source tree.
const requireFromEslint = require("node:module").createRequire(require.main.filename)
const { recommended } = requireFromEslint("@eslint/js").configs
const globals = requireFromEslint("globals")
const typescriptParser = requireFromEslint("@typescript-eslint/parser")

const ARRAYS_ONLY = "Cocos builds with Babel's loose mode, where this works only for arrays. Use Array.from."

module.exports = [
  { ignores: ["examples/{typescript,ranked}/dist"] },
  recommended,
  {
    languageOptions: { ecmaVersion: 2022 },
    rules: {
      eqeqeq: "error",
      "max-depth": ["error", 4],
      "max-lines": ["error", 500],
      "max-lines-per-function": ["error", 50],
      "no-shadow": "error",
      "no-var": "error",
      "prefer-const": "error",
    },
  },
  {
    files: ["src/sdk/js/src/**/*.js"],
    // All that every runtime has. Anything else is optional, and read from `globalThis`.
    languageOptions: { globals: { setTimeout: false, clearTimeout: false, setInterval: false, clearInterval: false } },
    rules: {
      "no-restricted-syntax": [
        "error",
        { selector: "ArrayExpression > SpreadElement", message: ARRAYS_ONLY },
        { selector: "[id.type='ArrayPattern'][init.callee.property.name=/^(keys|values|entries)$/]", message: ARRAYS_ONLY },
      ],
    },
  },
  { files: ["examples/*/*.js", "tests/sdk/frameworks/*.js"], languageOptions: { globals: globals.browser } },
  { files: ["examples/database/*.js"], languageOptions: { ecmaVersion: "latest", sourceType: "commonjs", globals: globals.node } },
  {
    // These run in QuickJS.
    files: ["src/script/**/*.js", "tests/{scripts,cluster,sdk/testing}/**/*.js"],
    languageOptions: { ecmaVersion: 2023, globals: { console: false, structuredClone: false } },
  },
  {
    files: ["examples/{typescript,ranked}/**/*.{ts,tsx}", "tests/sdk/types/*.ts"],
    languageOptions: { parser: typescriptParser },
    // These rules do not understand types, so they are left to tsc.
    rules: { "no-undef": "off", "no-unused-vars": "off" },
  },
  { files: ["**/*.mjs", "src/sdk/js/testing/*.js"], languageOptions: { ecmaVersion: "latest", globals: globals.nodeBuiltin } },
]
