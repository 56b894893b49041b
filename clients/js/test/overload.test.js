// Tests the calls that an overloaded node refuses.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { createClient } from "../src/node.js";
import { Queue } from "../src/queue.js";
import { simulateClock } from "./helpers.js";

const PAUSE = 2500; // This is Retry-After, plus half of the possible jitter.
const limited = { timeout: 120_000 }; // The client's clock stands still, so an unwanted pause never ends.

/**
 * Starts nodes that refuse the paths that match a pattern.
 * @param {import("node:test").TestContext} t
 * @param {string[]} names
 * @param {RegExp} refused
 */
async function setUp(t, names, refused) {
  const advance = simulateClock(t, { now: 1 });
  t.mock.method(Math, "random", () => 0.5);
  let pauses = 0;
  const setTimer = setTimeout;
  globalThis.setTimeout = (action, delay) => {
    if (delay === PAUSE) pauses++;
    return setTimer(action, delay);
  };

  /** @type {string[]} */
  const visited = [];
  const refusal = { "X-Cartwheel-Error-Code": "overloaded", "X-Cartwheel-Refused": "true", "Retry-After": "2" };
  const server = createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, (request, response) => {
    visited.push(request.url[1]);
    if (refused.test(request.url)) response.writeHead(503, refusal).end();
    else response.writeHead(204, { "X-Cartwheel-Receipt": "n=3" }).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const db = createClient({ endpoints: names.map((name) => `http://127.0.0.1:${server.address().port}/${name}`), retries: 1 });
  t.after(() => {
    db.close();
    server.close();
    server.closeAllConnections();
  });

  const awaitPauses = async (/** @type {number} */ count) => {
    while (pauses < count) await nextTurn(undefined, { signal: t.signal });
  };
  return { bucket: db.bucket("b"), visited, advance, awaitPauses };
}

test("a refused call moves at once, and its node stays in use", limited, async (t) => {
  const { bucket, visited } = await setUp(t, ["a", "b"], /^\/a.*hot/);
  await bucket.put("hot", 1, { context: "" });
  await bucket.put("cold", 1, { context: "" });
  assert.deepEqual(visited, ["a", "b", "a"]);
});

test("a refused call prefers a node that is not busy", limited, async (t) => {
  const { bucket, visited } = await setUp(t, ["a", "b", "c"], /^\/[ab].*hot/);
  for (const key of ["cold", "hot", "hot"]) await bucket.put(key, 1, { context: "" });
  assert.deepEqual(visited, ["a", "b", "c", "a", "c"]);
});

test("more pausing calls than the client has slots do not delay another key", limited, async (t) => {
  const { bucket, visited, advance, awaitPauses } = await setUp(t, ["a"], /hot/);
  const calls = Array.from({ length: 200 }, () => assert.rejects(bucket.get("hot"), { code: "overloaded" }));
  await awaitPauses(200);
  await bucket.put("cold", 1, { context: "" });
  assert.equal(visited.length, 201);

  advance(PAUSE);
  await Promise.all(calls);
  assert.equal(visited.length, 401);
});

for (const [name, put] of [
  ["UnavailableError", (bucket) => bucket.put("k", 1)],
  ["BatchError", (bucket) => bucket.batch().put("k", 1).exec()],
]) {
  test(`a put that every node refuses reads no context, and throws ${name}`, limited, async (t) => {
    const { bucket, visited } = await setUp(t, ["a", "b"], /./);
    await assert.rejects(put(bucket), { name });
    assert.deepEqual(visited, ["a", "b"]);
  });
}

test("a task that has lent its slot goes before those that have not started", async () => {
  const queue = new Queue(1);
  const finished = [];
  const run = (/** @type {number} */ number) =>
    queue.run(async () => {
      await nextTurn();
      if (number === 1) await queue.lendSlot(Promise.resolve());
      finished.push(number);
    });

  await Promise.all([1, 2, 3].map(run));
  assert.deepEqual(finished, [2, 1, 3]);
});
