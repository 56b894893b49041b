// Generates the directory cjs from src. Browsers need ES modules, and Jest needs CommonJS. The result is committed, because
// package managers do not reliably run a build script when they install from git or from a directory.

import { mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { argv } from "node:process";
import { fileURLToPath } from "node:url";

const SOURCE = new URL("../src/", import.meta.url);
const TARGET = new URL("../cjs/", import.meta.url);
const OMITTED = ["browser.js", "internal.d.ts"];

/**
 * Converts the few forms of import and export that the source uses, and rejects the others. Imports must not form a cycle.
 * @param {string} source
 */
function toCommonJs(source) {
  /** @type {string[]} */
  const exported = [];
  const code = source
    .replace(/^ *(\/\*\*[^]*?\*\/|\/\/.*)\n/gm, "")
    .replace(/^import (\w+|\{[\w\s,]+\}) from (".+");$/gm, "const $1 = require($2);")
    .replace(/^export \* from (".+");$/gm, (_, path) => {
      exported.push(`...require(${path})`);
      return "";
    })
    .replace(/^export ((?:class|const|(?:async )?function\*?) (\w+))/gm, (_, declaration, name) => {
      exported.push(name);
      return declaration;
    });
  const unsupported = code.match(/^(import|export)\b.*/m);
  if (unsupported) throw new Error(`Cannot convert this line to CommonJS: ${unsupported[0]}`);
  return `"use strict";\n${code}module.exports = { ${exported.join(", ")} };\n`.replace(/\n+/g, "\n");
}

/** Returns the content of each file in cjs, by its name. */
export function generate() {
  const files = new Map([["package.json", '{ "type": "commonjs" }\n']]);
  for (const name of readdirSync(SOURCE)) {
    if (OMITTED.includes(name) || !/\.(js|d\.ts)$/.test(name)) continue;
    const source = readFileSync(new URL(name, SOURCE), "utf8");
    const notice = `// Code generated from src/${name} by "npm run generate". DO NOT EDIT.\n`;
    files.set(name, notice + (name.endsWith(".js") ? toCommonJs(source) : source));
  }
  return files;
}

if (argv[1] === fileURLToPath(import.meta.url)) {
  const files = generate();
  rmSync(TARGET, { recursive: true, force: true });
  mkdirSync(TARGET);
  for (const [name, content] of files) writeFileSync(new URL(name, TARGET), content);
}
