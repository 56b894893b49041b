import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { endpoints, needsCluster } from "./helpers.js";

const root = new URL("..", import.meta.url);
const read = (path) => readFileSync(new URL(path, root), "utf8");
const findAll = (text, pattern) => [...text.matchAll(pattern)].map((match) => match[1]);

test("both entry points export what the types declare", async () => {
  const declared = findAll(read("src/api.d.ts"), /^export (?:class|function) (\w+)/gm).sort();
  assert.deepEqual(Object.keys(await import("../src/node.js")), declared);
  assert.deepEqual(Object.keys(await import("../src/browser.js")), declared);
});

test("the README's examples print what their comments say, and then exit", needsCluster, () => {
  const unused = [...endpoints];
  const program = findAll(read("README.md"), /```js\n(.*?)```/gs)
    .join("")
    .replace(/http:\/\/127\.0\.0\.1:\d+/g, () => unused.shift());
  const output = execFileSync(process.execPath, ["--input-type=module"], { input: program, cwd: root, encoding: "utf8" });
  assert.deepEqual(output.trimEnd().split("\n"), findAll(program, /\/\/ => (.*)/g));
});
