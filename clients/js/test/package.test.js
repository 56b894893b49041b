import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { generate } from "../tools/commonjs.js";
import { endpoints, needsCluster } from "./helpers.js";

const require = createRequire(import.meta.url);
const root = new URL("..", import.meta.url);
const read = (path) => readFileSync(new URL(path, root), "utf8");
const findAll = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1]);

test("all entry points export what the types declare", async () => {
  const declared = findAll(read("src/api.d.ts"), /^export (?:class|function) (\w+)/gm).sort();
  assert.deepEqual(Object.keys(await import("../src/node.js")), declared);
  assert.deepEqual(Object.keys(await import("../src/browser.js")), declared);
  assert.deepEqual(Object.keys(require("cartwheel-client")).sort(), declared);
});

test("the CommonJS files match the source", () => {
  const files = generate();
  for (const name of [...files.keys(), ...readdirSync(new URL("cjs", root))]) {
    assert.ok(read(`cjs/${name}`) === files.get(name), `cjs/${name} is out of date. Run "npm run generate" in clients/js.`);
  }
});

test("instanceof holds between the errors of import and require", async () => {
  const [imported, required] = [await import("cartwheel-client"), require("cartwheel-client")];
  const names = Object.keys(imported).filter((name) => name.endsWith("Error"));
  for (const name of names) {
    for (const base of names) {
      const expected = base === name || base === "CartwheelError";
      assert.equal(new imported[name]("", {}) instanceof required[base], expected);
      assert.equal(new required[name]("", {}) instanceof imported[base], expected);
    }
  }
  class OwnError extends imported.AuthError {}
  const matches = (errorClass) => [new OwnError(""), new imported.AuthError(""), null].map((error) => error instanceof errorClass);
  assert.deepEqual(matches(OwnError), [true, false, false]);
  assert.deepEqual(matches(required.AuthError), [true, true, false]);
});

test("the README's examples print what their comments say, and then exit", needsCluster, () => {
  const unused = [...endpoints];
  // The example for Express is a server of its own, which TestExpressExampleOfTheManual runs.
  const readme = read("README.md").replace(/\n## Web sessions in Express\n.*?(?=\n## )/s, "");
  const program = findAll(readme, /```js\n(.*?)```/gs)
    .join("")
    .replace(/http:\/\/127\.0\.0\.1:\d+/g, () => unused.shift());
  const output = execFileSync(process.execPath, ["--input-type=module"], { input: program, cwd: root, encoding: "utf8" });
  assert.deepEqual(output.trimEnd().split("\n"), findAll(program, /\/\/ => (.*)/g));
});
