// This file is CommonJS, because .ci/clients provides the two modules through NODE_PATH, which "import" ignores.
module.exports = [require("@eslint/js").configs.recommended, { languageOptions: { globals: require("globals").browser } }];
