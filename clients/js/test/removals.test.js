import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { createClient } from "../src/node.js";
import { simulateClock } from "./helpers.js";

/** @import { CallOptions, Client } from "../src/api.js" */

/** @type {[CallOptions, string | null][]} */
const PR_BY_OPTIONS = [
  [{}, "quorum"],
  [{ r: 2 }, "quorum"],
  [{ pr: "all" }, "all"],
  [{ r: 1 }, null],
  [{ consistency: "eventual" }, null],
];

/** @type {Record<string, (db: Client, options: CallOptions) => Promise<unknown>>} */
const CALLS = {
  "removing an element with the quorums of its set": (db, options) => db.set("b", "k", options).remove("tea"),
  "removing an element": (db, options) => db.set("b", "k").remove("tea", options),
  "removing a field": (db, options) => db.map("b", "k").remove("tea_flag", options),
};

/**
 * Returns a client of a server for which every request succeeds, and the requests that the server has received.
 * @param {import("node:test").TestContext} t
 */
async function startServer(t) {
  simulateClock(t, { now: 1 });
  /** @type {import("node:http").IncomingMessage[]} */
  const requests = [];
  const headers = { "X-Cartwheel-Receipt": "n=3" };
  const server = createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, (request, response) => {
    requests.push(request);
    if (request.method === "GET") response.writeHead(200, headers).end('{"context": "c"}');
    else response.writeHead(204, headers).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());

  const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
  const db = createClient({ endpoints: `http://127.0.0.1:${port}` });
  t.after(() => db.close());
  return { db, requests };
}

for (const [name, call] of Object.entries(CALLS)) {
  test(`${name} first reads a majority of the owners`, { timeout: 120_000 }, async (t) => {
    const { db, requests } = await startServer(t);

    for (const [options, pr] of PR_BY_OPTIONS) {
      await call(db, options);

      const [read] = requests.splice(0);
      assert.equal(new URL(String(read.url), "http://node").searchParams.get("pr"), pr, JSON.stringify(options));
    }
  });
}

test("an operation clears the expiry time only on request", { timeout: 120_000 }, async (t) => {
  const { db, requests } = await startServer(t);

  await db.set("b", "k").add("tea");
  await db.set("b", "k").add("tea", { ttl: "never" });

  const sent = requests.map(({ headers }) => headers["x-cartwheel-expires"]);
  assert.deepEqual(sent, [undefined, "never"]);
});
