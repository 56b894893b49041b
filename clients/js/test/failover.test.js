// Tests the rules for slow endpoints, with a simulated clock and transport.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client } from "../src/client.js";
import { Cluster } from "../src/cluster.js";
import { Exchange } from "../src/exchange.js";
import { Health } from "../src/health.js";
import { collect, simulateClock } from "./helpers.js";

/** Returns a client whose nodes a, b and c respond after 2 ms, plus what `world.delay` returns. */
function setUp(t, { receipt = "n=3", ...options } = {}) {
  const world = { now: 1, delay: () => 0, status: () => 204, chunks: 0, requests: [], closedPools: [] };
  const advance = simulateClock(t, world);
  const tick = () => {
    advance(1);
    assert.ok(world.now < 60_000, "a call has not ended");
  };
  const wait = (delay, signal) =>
    new Promise((resolve, reject) => {
      signal.throwIfAborted();
      setTimeout(resolve, delay);
      signal.onabort = reject;
    });
  const transport = {
    closeIdle: ({ host }) => world.closedPools.push(host),
    async send({ host }, { target, scope: { signal }, onSent }) {
      const isProbe = target === "/ping";
      if (!isProbe) world.requests.push(host);
      if (world.connect) await world.connect(host, (delay) => wait(delay, signal));
      onSent();
      await wait(2 + world.delay(host, isProbe), signal);
      const consume = async (onChunk) => {
        while (world.chunks-- > 0) await wait(10, signal).then(() => onChunk(new Uint8Array(1)));
      };
      return { status: isProbe ? 204 : world.status(host), header: (name) => (name === "x-cartwheel-receipt" ? receipt : undefined), consume };
    },
  };
  const bucket = new Client({ endpoints: ["http://a", "http://b", "http://c"], ...options }, transport).bucket("b");

  /** Starts a put every 20 ms, and returns the latencies. */
  async function run(count) {
    world.requests = [];
    const calls = [];
    let ended = 0;
    for (; ended < count; tick()) {
      const start = world.now;
      if (calls.length < count && start % 20 === 0) {
        const call = bucket.put("k", 1, { context: "" }).then(() => world.now - start);
        const countEnd = () => ended++;
        call.then(countEnd, countEnd);
        calls.push(call);
      }
      await new Promise(setImmediate);
    }
    return Promise.all(calls);
  }

  /** Starts all puts at once, and returns their errors. */
  async function burst(count) {
    let outcomes;
    const calls = Array.from({ length: count }, () => bucket.put("k", 1, { context: "" }));
    void Promise.allSettled(calls).then((settled) => (outcomes = settled));
    for (; !outcomes; tick()) await new Promise(setImmediate);
    return outcomes.flatMap(({ reason }) => reason ?? []);
  }
  return { world, run, burst };
}

const stutters = (world) => (host) => (host === "a" ? Math.max(400 - (world.now % 500), 0) : 0);

for (const [fault, delay, maxRetries] of [
  ["is frozen", () => (host) => (host === "a" ? 1e6 : 0), 1],
  ["stutters", stutters, 1],
  ["has a slow disk", () => (host, isProbe) => (host === "a" && !isProbe ? 1000 : 0), 6],
]) {
  test(`no call waits for a node that ${fault}, and the node is used again after its recovery`, async (t) => {
    const { world, run } = setUp(t);
    await run(50);
    world.delay = delay(world);
    assert.ok(Math.max(...(await run(400))) < 20);
    assert.ok(world.requests.length <= 400 + maxRetries, `${world.requests.length} requests`);
    world.delay = () => 0;
    await run(600);
    assert.ok(world.requests.includes("a"));
  });
}

test("a node whose quorums fail gets few writes, and is used again after its recovery", async (t) => {
  const { world, run } = setUp(t);
  world.status = (host) => (host === "a" ? 503 : 204);
  await run(400);
  assert.equal(world.requests.filter((host) => host === "a").length, 3);
  world.status = () => 204;
  await run(200);
  assert.ok(world.requests.filter((host) => host === "a").length > 20);
});

test("with last-write-wins, a slow node is only avoided", async (t) => {
  const { world, run } = setUp(t, { receipt: "n=3 lossy=true" });
  await run(50);
  world.delay = stutters(world);
  assert.equal((await run(400)).filter((latency) => latency > 20).length, 1);
  assert.equal(world.requests.length, 400);
});

test("with last-write-wins, a write leaves a frozen node after two seconds", async (t) => {
  const { world, run } = setUp(t, { receipt: "n=3 lossy=true" });
  await run(50);
  world.delay = (host) => (host === "a" ? 1e6 : 0);
  assert.equal(Math.floor(Math.max(...(await run(3))) / 100), 20);
});

test("an overload causes no storm of retries", async (t) => {
  const { world, run } = setUp(t);
  await run(50);
  world.delay = () => 100;
  await run(400);
  assert.ok(world.requests.length <= 424, `${world.requests.length} requests`);
});

test("without measurements, a call leaves a frozen node after a probe, on a new connection", async (t) => {
  const { world, run } = setUp(t);
  world.delay = (host) => (host === "a" ? 1e6 : 0);
  const [latency] = await run(1);
  assert.equal(Math.round(latency / 100), 20);
  assert.ok(world.closedPools.includes("b"));
});

test("a pause of the client during a probe does not make a call leave its node", async (t) => {
  const { world, run } = setUp(t);
  world.delay = (_, isProbe) => {
    if (isProbe && world.now < 3000) world.now += 3000;
    return isProbe ? 0 : 4000;
  };
  await run(1);
  assert.deepEqual(world.requests, ["a"]);
});

test("retries skip a node whose first address is dead, although its next address refuses", async (t) => {
  const { world, run } = setUp(t);
  world.status = () => 503;
  world.connect = async (host, wait) => {
    if (host !== "a") return;
    await wait(250);
    throw new AggregateError([{ code: "ETIMEDOUT" }, { code: "ECONNREFUSED" }]);
  };

  await assert.rejects(run(100), /503/);
  assert.ok(world.requests.includes("a"));

  await assert.rejects(run(1), /503/);
  assert.deepEqual(new Set(world.requests), new Set(["b", "c"]));
});

test("the timeout limits a trickled response", async (t) => {
  const { world, run } = setUp(t, { timeout: 50, retries: 0 });
  world.chunks = 100;
  await assert.rejects(run(1), /no response within 100 ms/);
});

/** Makes one attempt, whose body gets a chunk in each second. Returns its outcome, and the seconds that it has taken. */
async function download(t, { size, count, stalls = false, asLines = false, timeout }) {
  const clock = { now: 0 };
  const advance = simulateClock(t, clock);
  const send = async (_, { scope }) => {
    const read = async () => {
      if (count <= 0 && !stalls) return { done: true };
      advance(1000);
      scope.throwIfAborted();
      return count-- > 0 ? { value: new Uint8Array(size).fill(0x20) } : read();
    };
    const consume = async (onChunk) => {
      for (let next = await read(); next.value; next = await read()) onChunk(next.value);
    };
    return { status: 200, header: () => "n=3", read, consume };
  };
  const cluster = new Cluster({ timeout }, { send });
  const exchange = new Exchange(cluster, cluster.health.endpoints[0], undefined, { method: "GET", path: "/", params: {} });
  await exchange.send();
  const outcome = await (asLines ? collect(exchange.readLines()) : exchange.readBytes()).then(() => "done", ({ name }) => name);
  exchange.close();
  return [outcome, clock.now / 1000];
}

for (const [title, body, expected] of [
  ["the default timeout lets a steady download finish", { size: 2000, count: 100 }, ["done", 100]],
  ["the default timeout lets a steady batch finish", { size: 2000, count: 100, asLines: true }, ["done", 100]],
  ["the caller's timeout limits a steady download", { size: 2000, count: 100, timeout: 10_000 }, ["TimeoutError", 12]],
  ["a download that stops times out", { size: 16384, count: 20, stalls: true }, ["TimeoutError", 20 + 12]],
  ["a download of a byte per second times out", { size: 1, count: 100 }, ["TimeoutError", 12]],
  ["an endless download ends after an hour", { size: 2048, count: 4000 }, ["TimeoutError", 3604]],
]) {
  test(title, async (t) => assert.deepEqual(await download(t, body), expected));
}

test("in an outage, the waiting calls fail with the running calls, and are not sent", async (t) => {
  const { world, burst } = setUp(t, { timeout: 10, retries: 0 });
  world.delay = () => 1e6;
  const errors = await burst(1280);
  assert.ok(world.now < 30, `${world.now} ms`);
  assert.equal(world.requests.length, 128);
  assert.equal(errors.filter(({ name }) => name === "UnavailableError").length, 1280 - 128);
  world.delay = () => 0;
  assert.deepEqual(await burst(200), []);
});

test("calls wait much longer than the timeout while the queue advances, even if one call fails", async (t) => {
  const { world, burst } = setUp(t, { timeout: 10, retries: 0 });
  world.delay = (_, isProbe) => (!isProbe && world.requests.length === 1 ? 1e6 : 4);
  assert.equal((await burst(1280)).length, 1);
  assert.ok(world.now > 50);
});

test("a slow probe displaces an earlier slow endpoint", async (t) => {
  const world = { now: 1 };
  simulateClock(t, world);
  const urls = ["a", "b", "c"].map((host) => new URL(`http://${host}`));
  const health = new Health(urls, async () => {
    world.now += 400;
    return { succeeded: true, timedOut: false };
  });
  for (let i = 0; i < 8; i++) health.recordLatency("read", health.endpoints[2], world.now);
  for (const slow of health.endpoints.slice(0, 2)) {
    await health.probe(slow);
    const suspects = health.endpoints.filter(({ isHealthy }) => !isHealthy);
    assert.deepEqual(suspects, [slow]);
  }
});
