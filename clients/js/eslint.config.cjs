// This file is CommonJS, because .ci/clients provides the two modules through NODE_PATH, which "import" ignores.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  { ignores: ["cjs"] },
  js.configs.recommended,
  {
    languageOptions: { globals: globals["shared-node-browser"] },
    rules: {
      eqeqeq: "error",
      "max-lines": ["error", 500],
      "no-shadow": "error",
      "no-var": "error",
      "prefer-const": "error",
    },
  },
  { files: ["test/**"], languageOptions: { globals: globals.nodeBuiltin } },
];
