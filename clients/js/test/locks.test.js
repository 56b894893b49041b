// Tests locks and leases with a server that follows a script.

import assert from "node:assert/strict";
import { test } from "node:test";
import { conditionFailed, drop, missing, plainText, setUp, stored } from "./script.js";

test("a lock recognizes its own write after lost responses", async (t) => {
  const ownValue = (response, requests) => plainText(requests[0].body, { "X-Cartwheel-Version": "7" })(response);
  t.mock.getter(crypto, "subtle", () => undefined); // As on a page that is not a secure context, there is no reservation.
  const { db } = await setUp(t, [drop, drop, conditionFailed, ownValue]);
  const lease = await db.acquire("b", "k", { wait: 0, ttl: 600_000 });
  assert.equal(lease.token, 7n);
});

test("a lock is left to an older waiter", async (t) => {
  const { db, sent } = await setUp(t, [plainText("2001-01-01T00:00:00.000000Z owner")]);
  await assert.rejects(db.acquire("b", "k", { wait: 0 }), { name: "LockedError" });
  assert.deepEqual(sent("method"), ["GET"]);
});

test("a lease has an exact token, and ends on time even if no timer has run", async (t) => {
  t.mock.method(Date, "now", () => 1e12);
  const { db, clock } = await setUp(t, [missing, stored, stored]);
  const lease = await db.acquire("b", "k", { ttl: 1000 });
  assert.deepEqual([lease.token, lease.held], [9007199254740993n, true]);
  clock.now += 900;
  assert.equal(lease.held, false);
  await assert.rejects(lease.release(), { name: "LeaseLostError" });
});

test("a lease ends while its machine is suspended", async (t) => {
  const wallClock = t.mock.method(Date, "now", () => 1e12);
  const { db } = await setUp(t, [missing, stored]);
  const lease = await db.acquire("b", "k", { ttl: 600_000 });
  assert.equal(lease.held, true);

  wallClock.mock.mockImplementation(() => 1e12 + 600_000);
  assert.equal(lease.held, false);
});

for (const [step, script] of [
  ["reads the reservation", []],
  ["reserves the lock", [missing, conditionFailed]],
]) {
  test(`the signal ends a waiter while it ${step}`, { timeout: 120_000 }, async (t) => {
    const controller = new AbortController();
    const { db, warnings } = await setUp(t, [...script, () => controller.abort(), missing]);

    await assert.rejects(db.acquire("b", "k", { signal: controller.signal }), { name: "AbortError" });
    assert.deepEqual(warnings, []);
  });
}
