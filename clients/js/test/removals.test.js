import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { createClient } from "../src/node.js";
import { simulateClock } from "./helpers.js";

const WARNINGS_BY_RECEIPT = {
  "replicas=2 primaries=1 fallbacks=1 durable=0 n=3": 1,
  "replicas=3 primaries=2 fallbacks=1 durable=0 n=4": 1,
  "replicas=3 primaries=2 fallbacks=1 durable=0 n=3": 0,
  "replicas=1 primaries=1 fallbacks=0 durable=0 n=3": 0,
  "replicas=1 primaries=0 fallbacks=1 durable=0 n=3 consistency=eventual": 0,
  "primaries=unknown": 0,
};

/** @type {Record<string, (db: import("../src/api.js").Client, key: string) => Promise<unknown>>} */
const CALLS = {
  "deleting a key": (db, key) => db.bucket("b").delete(key),
  "deleting a set": (db, key) => db.set("b", key).delete(),
  "removing an element": (db, key) => db.set("b", key).remove("tea"),
  "removing a field": (db, key) => db.map("b", key).remove("tea_flag"),
};

for (const [name, call] of Object.entries(CALLS)) {
  test(`${name} warns if its read relies on fallback nodes`, { timeout: 120_000 }, async (t) => {
    simulateClock(t, { now: 1 });
    const headers = { "X-Cartwheel-Receipt": "" };
    const server = createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, (request, response) => {
      if (request.method !== "GET") response.writeHead(204, { "X-Cartwheel-Receipt": "n=3" }).end();
      else if (request.url?.includes("/missing")) response.writeHead(404, headers).end("not found");
      else response.writeHead(200, headers).end('{"context": "c"}');
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close());
    const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());

    /** @type {string[]} */
    const warnings = [];
    const db = createClient({ endpoints: `http://127.0.0.1:${port}`, onWarning: (message) => warnings.push(message) });
    t.after(() => db.close());

    for (const [receipt, count] of Object.entries(WARNINGS_BY_RECEIPT)) {
      headers["X-Cartwheel-Receipt"] = receipt;
      for (const key of ["found", "missing"]) {
        await call(db, key);

        assert.equal(warnings.length, count, `${key}: ${receipt}`);
        for (const warning of warnings.splice(0)) assert.match(warning, new RegExp(`b/${key} .* a value may survive`));
      }
    }
  });
}
