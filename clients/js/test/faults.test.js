// Tests the responses that a healthy cluster does not give, with a server that follows a script.

import assert from "node:assert/strict";
import http from "node:http";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import * as browser from "../src/browser.js";
import { Exchange } from "../src/exchange.js";
import * as node from "../src/node.js";
import { collect } from "./helpers.js";
import { conditionFailed, drop, found, lines, loginPage, missing, notApplied, notReady, plainText, respond, setUp, stored, withCode } from "./script.js";

for (const [title, script, name, attempts] of [
  ["nodes that are not ready", [notReady, notReady], "UnavailableError", ["1", "1"]],
  ["attempts that were not applied", [notApplied, notApplied], "UnavailableError", ["1", "1"]],
  ["a missed quorum", [respond(503, "W-value unsatisfied: 1/2"), notReady], "UnknownOutcomeError", ["1", "2"]],
  ["a lost response and an attempt that was not applied", [drop, notApplied], "UnknownOutcomeError", ["1", "2"]],
  ["a lost response and a rejection", [drop, respond(401)], "UnknownOutcomeError", ["1", "2"]],
  ["a lost response and a false condition", [drop, conditionFailed], "ConditionError", ["1", "2"]],
  ["responses of a proxy", [respond(502), loginPage], "UnknownOutcomeError", ["1", "2"]],
  ["an internal error", [respond(500)], "UnknownOutcomeError", ["1"]],
  ["a long rate limit", [respond(429, "", { "Retry-After": "3600" })], "UnavailableError", ["1"]],
]) {
  test(`after ${title}, a write throws ${name}`, async (t) => {
    const { bucket, sent } = await setUp(t, script);
    await assert.rejects(bucket.put("k", 1, { ifAbsent: true }), { name });
    assert.deepEqual(sent("x-cartwheel-attempt"), attempts);
    assert.match([...new Set(sent("x-cartwheel-request-id"))].join(), /^[0-9a-f]{32}$/);
  });
}

test("a browser neither promises a first attempt nor trusts a refusal", async (t) => {
  const { bucket, sent } = await setUp(t, [notApplied, notApplied], { createClient: browser.createClient });
  await assert.rejects(bucket.put("k", 1, { ifAbsent: true }), { name: "UnknownOutcomeError" });
  assert.deepEqual(sent("x-cartwheel-attempt"), [undefined, "2"]);
  assert.doesNotMatch(sent("x-cartwheel-request-id")[0], TIMED_ID);
});

const TIMED_ID = /^([0-9a-f]{12})8ca79e[0-9a-f]{14}$/;

test("only the ids that go out as attempt 1 have the time of that attempt", async (t) => {
  const results = lines({ key: "a", status: 204 }, { key: "b", status: 204 });
  const { bucket, sent } = await setUp(t, [stored, results, results]);
  const batch = bucket.batch().put("a", 1).delete("b");
  const sentAt = Date.now() + 60_000;
  t.mock.method(Date, "now", () => sentAt);

  await bucket.put("k", 1);
  await batch.exec();
  await batch.put("a", 1).put("b", 1, { requestId: "f".repeat(32) }).exec();

  const lineIds = sent("body").slice(1).flatMap((body) => body.trim().split("\n").map((line) => JSON.parse(line).request_id));
  const ids = [sent("x-cartwheel-request-id")[0], ...lineIds];
  assert.deepEqual(ids.map((id) => parseInt(TIMED_ID.exec(id)?.[1], 16)), [sentAt, sentAt, sentAt, NaN, NaN]);
  assert.equal(new Set(ids).size, 5);
  assert.deepEqual(sent("x-cartwheel-attempt"), ["1", "1", undefined]);
});

test("a write that a plain key has forgotten is not retried", async (t) => {
  const forgotten = respond(409, "", { "X-Cartwheel-Outcome": "unknown", "X-Cartwheel-Error-Code": "outcome_unknown" });
  const forgottenLine = lines({ key: "k", status: 409, outcome: "unknown", code: "outcome_unknown", error: "forgotten" });
  const { db, bucket, sent } = await setUp(t, [drop, forgotten, forgotten, forgotten, forgottenLine]);
  const expected = { name: "UnknownOutcomeError", requestId: undefined, code: "outcome_unknown" };

  await assert.rejects(bucket.put("k", 1, { context: "c" }), expected);
  await assert.rejects(bucket.delete("k", { context: "c" }), expected);
  await assert.rejects(db.counter("b", "k").increment(), expected);
  const { results } = await bucket.batch().put("k", 1, { context: "c" }).exec().catch((error) => error);
  await assert.rejects(Promise.reject(results[0]), expected);
  assert.equal(sent("method").length, 5);
});

test("a write that must not be repeated has no request id", async (t) => {
  const { bucket } = await setUp(t, [drop, respond(409, "", { "X-Cartwheel-Outcome": "unknown" }), missing, drop, respond(412)]);
  const expected = { name: "UnknownOutcomeError", requestId: undefined };
  await assert.rejects(bucket.put("k", 1, { ifAbsent: true }), expected);
  await assert.rejects(bucket.update("k", String), expected);
});

test("a put, a delete and a batch without a context are one request each", async (t) => {
  const results = lines(...["a", "b", "c", "d", "e"].map((key) => ({ key, status: 204 })));
  const { db, bucket, sent } = await setUp(t, [stored, missing, stored, results]);

  await bucket.put("k", 1);
  assert.equal(await bucket.delete("k"), false);
  assert.equal(await db.set("b", "k").delete(), true);
  await ["a", "b", "c", "d", "e"].reduce((batch, key) => batch.put(key, new Uint8Array(1e6)), bucket.batch()).exec();

  assert.deepEqual(sent("method"), ["POST", "DELETE", "DELETE", "POST"]);
  assert.deepEqual(sent("path"), ["/v1/buckets/b/keys/k", "/v1/buckets/b/keys/k", "/v1/types/sets/buckets/b/keys/k", "/v1/buckets/b/batch"]);
  assert.deepEqual(sent("x-cartwheel-attempt"), ["1", "1", "1", "1"]);
});

test("a batch stays below the node's limit", async (t) => {
  const reply = (response, requests) => {
    const keys = requests.at(-1).body.trim().split("\n").map((line) => JSON.parse(line).key);
    lines(...keys.map((key) => ({ key, status: 204 })))(response);
  };
  const { bucket, sent } = await setUp(t, [reply, reply]);

  const batch = bucket.batch();
  for (let i = 0; i < 1000; i++) batch.put(`${"€".repeat(1000)}${i}`, new Uint8Array(4100));
  await batch.exec();

  assert.deepEqual(sent("body").map((body) => Buffer.byteLength(body) <= 8 * 2 ** 20), [true, true]);
});

test("a token needs TLS, a loopback address or an explicit choice", () => {
  const token = "secret"; // Only a call would connect.
  for (const endpoints of [["https://a.invalid", "http://b.invalid"], "http://127.0.0.1.invalid", "http://localhost.invalid"]) {
    for (const { createClient } of [node, browser]) {
      assert.throws(() => createClient({ endpoints, token }), { name: "TypeError", message: /allowInsecureToken/ });
      assert.throws(() => createClient({ endpoints, token, allowInsecureToken: "false" }), TypeError);
      assert.doesNotThrow(() => createClient({ endpoints, token, allowInsecureToken: true }));
      assert.doesNotThrow(() => createClient({ endpoints }));
    }
  }
  assert.doesNotThrow(() => node.createClient({ endpoints: ["https://a.invalid", "http://localhost", "http://127.0.0.2", "http://[::1]"], token }));
});

test("an error has no field that Express sends to the visitor", async (t) => {
  const { bucket } = await setUp(t, [respond(401, '{"code":"unauthenticated","error":"no token"}')]);
  const error = await bucket.get("k").catch((thrown) => thrown);
  assert.deepEqual([error.httpStatus, error.code, error.status, error.statusCode], [401, "unauthenticated", undefined, undefined]);
});

test("an increment whose total is unknown returns undefined", async (t) => {
  const { db } = await setUp(t, [stored]);
  assert.equal(await db.counter("b", "k").increment(), undefined);
});

test("a counter does not read as zero if the search for Riak's counter fails", async (t) => {
  const { db } = await setUp(t, [missing, notReady, missing, respond(403), missing], { retries: 0 });
  await assert.rejects(db.counter("b", "k").get(), { name: "UnavailableError" });
  assert.equal(await db.counter("b", "k").get(), 0);
  assert.equal(await db.counter("b", "k", { type: "counters" }).get(), 0);
});

test("an unconfirmed change of properties has an unknown outcome", async (t) => {
  const { bucket } = await setUp(t, [respond(503, '{"code":"change_unconfirmed","error":"saved"}'), notReady]);
  await assert.rejects(bucket.setProperties({ ttl: 0 }), { name: "UnknownOutcomeError", message: /Repeat the call\./ });
});

test("declareIndex waits for the index, and cannot replace the declarations of an older node", async (t) => {
  const state = (name) => lines({ indexes: { age_int: { state: name } } });
  const { bucket, advance, sent } = await setUp(t, [stored, state("building"), state("ready")]);

  let isDeclared = false;
  const declaring = bucket.declareIndex("Age_int", "/age").finally(() => (isDeclared = true));
  while (!isDeclared) {
    await sleep(1);
    if (sent("method").length === 2) advance(1);
  }
  await declaring;

  assert.deepEqual(sent("method"), ["PUT", "GET", "GET"]);
  assert.deepEqual(Object.values(JSON.parse(sent("body")[0]).indexes), ["/age", null]);
});

test("a node of the PreviousRelease refuses a change of indexes with advice", async (t) => {
  const refuse = (response, [{ body }]) => respond(400, `the index "${Object.keys(JSON.parse(body).indexes)[1]}" is invalid`)(response);
  const { bucket } = await setUp(t, [refuse]);
  await assert.rejects(bucket.declareIndex("age_int", "/age"), { name: "RequestError", message: /Upgrade all nodes/ });
});

test("headers survive instrumentation that copies them, as OpenTelemetry does", async (t) => {
  const { bucket, sent } = await setUp(t, [stored]);
  const { request } = http;
  t.mock.method(http, "request", (options) => request({ ...options, headers: { ...options.headers, traceparent: "trace" } }));
  await bucket.put("k", 1, { ifVersion: 7n });
  assert.deepEqual(["traceparent", "if-match", "content-type"].flatMap(sent), ["trace", '"7"', "application/json"]);
});

test("objects of another realm are recognized", async (t) => {
  const { bucket, sent } = await setUp(t, [stored]);
  const [bytes, ttl, map] = runInNewContext("[Uint8Array.of(65), new Date(0), new Map()]");
  await bucket.put("k", bytes, { context: "", ttl });
  await assert.rejects(bucket.put("k", { map }), TypeError);
  assert.deepEqual([...sent("body"), ...sent("x-cartwheel-expires")], ["A", "1970-01-01T00:00:00.000Z"]);
});

test("an unknown outcome has the context for the repeated write", async (t) => {
  const conflict = respond(409, "", { "X-Cartwheel-Context": "seen" });
  const { db, bucket, sent } = await setUp(t, [drop, found, drop, conflict, drop, found, found, drop], { retries: 0 });
  const expected = { name: "UnknownOutcomeError", context: "seen" };

  await assert.rejects(bucket.put("k", 1), expected);
  await assert.rejects(bucket.delete("k"), expected);
  await assert.rejects(bucket.batch().put("k", 1).exec(), ({ results }) => results[0].context === "seen");
  await assert.rejects(db.set("b", "k").remove("tea"), expected);

  assert.deepEqual(sent("method"), ["POST", "HEAD", "DELETE", "HEAD", "POST", "HEAD", "GET", "POST"]);
  assert.equal(sent("params")[1].r, "1");
});

test("if one attempt cannot read that context, a repeated put replaces nothing", async (t) => {
  const { bucket, sent } = await setUp(t, []);
  await assert.rejects(bucket.put("k", 1), { name: "UnknownOutcomeError", context: "" });
  await assert.rejects(bucket.delete("k"), { name: "UnknownOutcomeError", context: undefined });
  await assert.rejects(bucket.put("k", 1, { context: "own" }), { name: "UnknownOutcomeError", context: "own" });
  assert.deepEqual(sent("method"), ["POST", "POST", "HEAD", "DELETE", "DELETE", "HEAD", "POST", "POST"]);
});

test("a put that is repeated with a context makes the node look for its first call", async (t) => {
  const { bucket, sent } = await setUp(t, [drop, found, stored], { retries: 0 });
  const { requestId, context } = await bucket.put("k", 1).catch((error) => error);
  await bucket.put("k", 1, { requestId, context });
  assert.deepEqual(sent("x-cartwheel-attempt"), ["1", undefined, "2"]);
});

test("a batch reads the contexts for its unknown outcomes in one request", async (t) => {
  const written = lines({ key: "x", status: 503 }, { key: "y", status: 204 }, { key: "z", status: 503 });
  const read = lines({ key: "x", status: 409, context: "cx", siblings: [] }, { key: "z", status: 404, context: "cz" });
  const { bucket, sent } = await setUp(t, [written, read], { retries: 0 });

  const { results } = await bucket.batch().put("x", 1).put("y", 1).delete("z").exec().catch((error) => error);

  assert.deepEqual(results.map((result) => result?.context), ["cx", undefined, "cz"]);
  assert.equal(sent("method").length, 2);
});

test("no context is read after the signal has ended the call", async (t) => {
  const controller = new AbortController();
  const { bucket, sent } = await setUp(t, [() => controller.abort()]);
  await assert.rejects(bucket.put("k", 1, { signal: controller.signal }), { name: "UnknownOutcomeError", context: "" });
  assert.deepEqual(sent("method"), ["POST"]);
});

test("an abort hides no write that was sent", async (t) => {
  const controller = new AbortController();
  const { db, sent } = await setUp(t, [() => controller.abort()]);
  const increment = () => db.counter("b", "k").increment(1, { signal: controller.signal });
  await assert.rejects(increment(), { name: "UnknownOutcomeError" });
  await assert.rejects(increment(), { name: "AbortError" });
  assert.deepEqual(sent("method"), ["POST"]);
});

test("a value comes as the body, even after large headers and an informational response", async (t) => {
  const value = plainText("tea", { "X-Cartwheel-Meta-Large": "x".repeat(70_000) });
  const { bucket, sent } = await setUp(t, [(response) => response.writeEarlyHints({ link: "</a>; rel=preload" }, () => value(response))]);
  assert.equal(await bucket.get("k"), "tea");
  assert.deepEqual(Object.keys(sent("params")[0]), ["timeout"]);
  assert.deepEqual(sent("cache-control"), ["no-cache, no-store"]);
});

test("a truncated value is read again as JSON", async (t) => {
  const truncated = plainText("te", { "Content-Length": 3, Connection: "close" });
  const { bucket, sent } = await setUp(t, [truncated, lines({ content_type: "text/plain", value: "tea" })]);
  assert.equal(await bucket.get("k"), "tea");
  assert.equal(sent("params")[1].format, "json");
});

for (const [runtime, { createClient }] of Object.entries({ node, browser })) {
  test(`the error names a proxy that touches escaped slashes (${runtime})`, async (t) => {
    const steps = [
      respond(404, "no route", { "X-Cartwheel-Error-Code": "unknown_route" }),
      respond(404, "there is no such resource", withCode("unknown_route")),
      (response) => response.writeHead(307, { Location: "/buckets/b/keys/app/db" }).end(),
      (response) => response.writeHead(404).end(),
    ];
    const { bucket } = await setUp(t, [...steps, ...steps], { createClient, retries: 0 });
    for (const key of ["app/db", "app%2Fdb"]) {
      for (let i = 0; i < steps.length; i++) {
        await assert.rejects(bucket.get(key), ({ message }) => message.includes("no proxy decodes") === key.includes("/"));
      }
    }
  });

  test(`a value that ends with its connection is read again as JSON (${runtime})`, async (t) => {
    const unframed = (body) => ({ socket }) => socket.end(`HTTP/1.1 200 OK\r\nX-Cartwheel-Receipt: n=3\r\n\r\n${body}`);
    const document = JSON.stringify({ content_type: "text/plain", value: "tea" });
    const { bucket } = await setUp(t, ["te", document, "te", document.slice(0, -1)].map(unframed), { createClient, retries: 0 });
    assert.equal(await bucket.get("k"), "tea");
    await assert.rejects(bucket.get("k"), { name: "UnavailableError" });
  });
}

test("a response that hangs times out", async (t) => {
  const hangInBody = (response) => response.writeHead(200, { "X-Cartwheel-Receipt": "n=3" }).write("{");
  const { bucket, advance } = await setUp(t, [() => advance(40), hangInBody], { timeout: 20 });
  const { readBytes } = Exchange.prototype;
  t.mock.method(Exchange.prototype, "readBytes", function () {
    setImmediate(advance, 40);
    return readBytes.call(this);
  });
  await assert.rejects(bucket.get("k"), { name: "UnavailableError", message: /no response within/ });
});

test("requests reuse their connection, and avoid an endpoint after its failure until probes have tested it", async (t) => {
  const { bucket, server, clock, sent } = await setUp(t, [notReady, ...Array(5).fill(missing)]);
  const onConnection = t.mock.fn();
  server.on("connection", onConnection);
  for (let i = 0; i < 3; i++) await bucket.get("k");
  assert.equal(onConnection.mock.callCount(), 1);
  clock.now = 60_000;
  for (let i = 0; i < 2; i++) await bucket.get("k");
  assert.deepEqual(sent("endpoint"), ["a", "b", "c", "b", "c", "b"]);
});

test("a burst of calls waits, but neither an abort nor a lock waits behind it", async (t) => {
  const heldResponses = [];
  const hold = (response) => heldResponses.push(response);
  const { db, bucket, sent } = await setUp(t, [...Array(128).fill(hold), stored, missing]);
  const reads = Array.from({ length: 129 }, () => bucket.get("k"));
  while (heldResponses.length < 128) await sleep(1);
  await assert.rejects(db.counter("b", "k").increment(1, { signal: AbortSignal.timeout(1) }), { name: "TimeoutError" });
  t.mock.getter(crypto, "subtle", () => undefined);
  await db.acquire("b", "k", { ttl: 600_000 });
  heldResponses.forEach(missing);
  await Promise.all(reads);
  assert.deepEqual(sent("method").slice(128), ["POST", "GET"]);
});

test("a list reports the warnings of all pages", async (t) => {
  const { bucket, warnings } = await setUp(t, [
    respond(200, '{"keys":["a"],"continuation":"c"}', { "X-Cartwheel-Warning": "early" }),
    respond(200, '{"keys":["b"]}', { "X-Cartwheel-Warning": "late" }),
  ]);
  const keys = [];
  for await (const key of bucket.keys()) keys.push(key);
  assert.deepEqual(keys, ["a", "b"]);
  assert.deepEqual(warnings, ["early", "late"]);
});

test("a list fails at a late warning of the PreviousRelease", async (t) => {
  const { bucket } = await setUp(t, [respond(200, '{"keys":["a"],"warning":"This request can miss writes and deletes."}')]);
  await assert.rejects(bucket.keys().next(), { name: "UnavailableError", code: "may_miss_writes" });
});

test("unknown quorum words and warnings pass through", async (t) => {
  const { db, sent, warnings } = await setUp(t, [respond(204, "", { "X-Cartwheel-Warning": "careful" })]);
  await db.bucket("b", { pw: 0 }).put("k", 1, { context: "", w: "most", consistency: "later" });
  assert.deepEqual(sent("params"), [{ w: "most", consistency: "later", timeout: "60000" }]);
  assert.deepEqual(warnings, ["careful"]);
});

test("an exported session sends its token, and rejects a response without one", async (t) => {
  const { db, sent } = await setUp(t, [respond(204, "", { "X-Cartwheel-Session": "T1" }), missing, missing]);
  const session = db.session();
  await session.bucket("b").put("k", 1, { context: "" });
  await assert.rejects(db.session(session.export()).bucket("b").get("k"), /no session token/);
  assert.deepEqual(sent("x-cartwheel-session"), ["new", "T1", "T1"]);
});

test("a batch resends its failed and missing lines before later lines with their keys", async (t) => {
  const done = (key) => ({ key, status: 204 });
  const { db, sent } = await setUp(t, [lines({ key: "x", status: 503 }, done("y")), lines(done("x"), done("z")), lines(done("x"))]);
  await db.bucket("b", { type: "counters" }).batch().increment("x").delete("x").increment("y").increment("z").exec();
  const [first, second, third] = sent("body").map((body) => body.trim().split("\n"));
  assert.deepEqual(second, [first[0], first[2]]);
  assert.equal(JSON.parse(third[0]).op, "delete");
});

test("a batch tells the lines that it has sent from the others", async (t) => {
  const { db } = await setUp(t, [drop, drop]);
  const batch = db.bucket("b", { type: "counters" }).batch().increment("x").increment("x");
  const { results } = await batch.exec().catch((error) => error);
  assert.deepEqual([results[0].name, results[1].name], ["UnknownOutcomeError", "UnavailableError"]);
});

test("a list fails instead of ending at a truncated page", async (t) => {
  const { bucket } = await setUp(t, [lines({ keys: ["a"], continuation: "c" }), respond(200, '{"keys":["b"'), lines({})]);
  const keys = [];
  await assert.rejects(collect(bucket.keys(), keys), { name: "UnavailableError" });
  assert.deepEqual(keys, ["a"]);
});

test("a partial query yields its results, and then throws the gaps of all pages", async (t) => {
  const gaps = [1, 2].map((partition) => ({ partition, reason: "member n2 is down" }));
  const { bucket, sent } = await setUp(t, [
    lines({ objects: [], gaps: [gaps[1]], continuation: "c" }),
    lines({ objects: [{ key: "a", status: 200 }], gaps: [gaps[0]], continuation: "d" }),
  ]);
  const entries = [];
  await assert.rejects(collect(bucket.query("n_int", 1, { partial: true, limit: 1 }), entries), { name: "PartialResultError", gaps });
  assert.equal(entries[0].key, "a");
  assert.ok(sent("params").every(({ partial }) => partial === "true"));
});

test("a partial page is in its error", async (t) => {
  const { bucket } = await setUp(t, [lines({ keys: ["a"], gaps: [{ partition: 1, reason: "down" }], continuation: "c" })]);
  const page = bucket.queryKeys("n_int", 1, { partial: true }).page();
  await assert.rejects(page, { name: "PartialResultError", page: { items: ["a"], continuation: "c" } });
});

test("a query of an unknown index throws, unless the index vanishes after the first page", async (t) => {
  const unknown = respond(400, '{"code":"unknown_index","error":"Any text."}');
  const { bucket } = await setUp(t, [unknown, lines({ objects: [], continuation: "c" }), unknown, unknown, unknown]);
  await assert.rejects(collect(bucket.query("n_int", 1)), { name: "RequestError", httpStatus: 400, message: /Any text.*allowEmpty/ });
  assert.deepEqual(await collect(bucket.query("n_int", 1)), []);
  assert.deepEqual(await collect(bucket.query("n_int", 1, { allowEmpty: true })), []);
  await assert.rejects(collect(bucket.query("n_num", 1, { allowEmpty: true })), { code: "unknown_index" });
});

test("a feed resumes from its last complete cursor, and does not turn the feed on again", async (t) => {
  const { bucket, sent } = await setUp(t, [respond(200, '{"cursor":"c1"}\n{"cursor":"c'), drop, lines({ status: 410, error: "gone" })]);
  await assert.rejects(collect(bucket.watch({ enable: true })), { name: "FeedGoneError", httpStatus: 410 });
  assert.deepEqual(sent("method"), ["POST", "GET", "GET"]);
  assert.equal(sent("params")[2].since, "c1");
});

test("only a feed with the option resolve fails at a node of the PreviousRelease", async (t) => {
  const rejection = respond(400, JSON.stringify({ error: '"resolve" is not a parameter of a change feed.' }));
  const { db, sent } = await setUp(t, [rejection, rejection, lines({ cursor: "c", caught_up: true })]);

  await assert.rejects(collect(db.bucket("b", { resolve: "lww" }).watch()), { name: "RequestError" });
  await collect(db.bucket("b", { merge: String }).watch({ follow: false }));

  assert.deepEqual(sent("params").map(({ resolve }) => resolve), ["lww", "siblings", undefined]);
});

test("a feed that breaks off before its first cursor is gone", async (t) => {
  const { bucket } = await setUp(t, [lines({ key: "k", status: 200 })]);
  await assert.rejects(collect(bucket.watch({ since: "all" })), { name: "FeedGoneError" });
});

test("a blocked feed moves to another endpoint", async (t) => {
  const blocked = { cursor: "c", waiting: "no majority" };
  const { bucket, clock } = await setUp(t, [lines(blocked, blocked, blocked), lines({ cursor: "elsewhere" })]);
  const feed = bucket.watch();
  await feed.next();
  await feed.next();
  clock.now = 60_000;
  assert.equal((await feed.next()).value.position, "elsewhere");
});

test("invalid arguments send nothing", async (t) => {
  const { db, bucket, sent } = await setUp(t, [], { createClient: browser.createClient });
  for (const mistake of [
    () => node.createClient({ endpoints: "localhost:8098" }),
    () => node.createClient({ endpoints: [] }),
    () => node.createClient({ tls: { ca: "for plain HTTP" } }),
    () => bucket.get(""),
    () => bucket.get(undefined),
    () => bucket.get("\ud800"),
    () => bucket.put("k", undefined),
    () => bucket.put("k", { n: NaN }),
    () => bucket.put("k", new Set([1])),
    () => bucket.put("k", 1, { ifabsent: true }),
    () => bucket.put("k", 1, { ifVersion: undefined }),
    () => bucket.put("k", 1, { ttl: 0 }),
    () => bucket.put("k", 1, { context: "a\nb" }),
    () => bucket.put("k", 1, { context: null }),
    () => bucket.put("k", 1, { meta: { "a b": "c" } }),
    () => bucket.put("k", 1, { meta: { a: " b" } }),
    () => bucket.put("k", 1, { meta: { a: 1 } }),
    () => bucket.put("k", 1, { meta: { a: "1", A: "2" } }),
    () => bucket.put("k", 1, { meta: new Map() }),
    () => bucket.delete("k", { context: "" }),
    () => bucket.batch().delete("k", { context: "" }),
    () => db.set("b", "k").delete({ context: "" }),
    () => bucket.batch().increment("k"),
    () => bucket.keys({ limit: 1.5 }),
    () => bucket.keys({ limit: 0 }).page(),
    () => bucket.declareIndex("a_bin", null),
    () => bucket.setProperties([]),
    () => bucket.query("a_bin", { from: "a" }),
    () => db.bucket("..").get("k"),
    () => db.counter("b", "k").increment(2 ** 53),
    () => db.set("b", "k").add("milk", "tea"),
    () => db.session("s1.e30"),
  ]) {
    await assert.rejects(async () => mistake(), TypeError, String(mistake));
  }
  assert.deepEqual(sent("method"), []);
});

test("https to a port without TLS gets advice about TLS", async (t) => {
  const { server } = await setUp(t, []);
  const db = node.createClient({ endpoints: [`https://127.0.0.1:${server.address().port}`], retries: 0 });
  t.after(() => db.close());
  await assert.rejects(db.bucket("b").get("k"), /that the node serves https/);
});
