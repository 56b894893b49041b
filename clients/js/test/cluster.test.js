// Tests each feature against a healthy cluster, with both transports.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { after, describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import * as browser from "../src/browser.js";
import * as node from "../src/node.js";
import { collect, endpoints, needsCluster } from "./helpers.js";

const highest = (siblings) => siblings.toSorted().at(-1);
const LONG = 600_000;
const uniqueName = () => `js-${crypto.randomUUID()}`;

async function putWithoutClient(path, body, headers) {
  const response = await fetch(endpoints[0] + path, { method: "PUT", body, headers });
  assert.equal(response.status, 204);
}

for (const [transport, { createClient }] of Object.entries({ node, browser })) {
  describe(`the ${transport} transport`, needsCluster, () => {
    const warnings = [];
    const db = createClient({ endpoints, timeout: 60_000, onWarning: (message) => warnings.push(message) });
    // A write that is rejected after a speculative retry has an unknown outcome. A client with one endpoint makes no such retry.
    const oneNode = createClient({ endpoints: endpoints[0], timeout: 60_000 });
    after(() => [db, oneNode].forEach((client) => client.close()));

    for (const type of ["default", "consistent"]) {
      test(`values keep their type and replace each other in the ${type} type`, async () => {
        const bucket = db.bucket(uniqueName(), { type });
        const large = { id: -(2n ** 63n), text: 'a \\" 12345678901234567890', numbers: [0.1234567890123456, 1e16, -(2 ** 60), 1e300] };
        for (const value of ["", "\ufeffé", "1", 0, null, false, large, Uint8Array.of(), Uint8Array.of(65), Uint8Array.of(255, 0)]) {
          await bucket.put("k", value);
          assert.deepEqual(await bucket.get("k"), value);
          await bucket.batch().put("b", value).exec();
          assert.deepEqual(await bucket.get("b"), value);
        }
        assert.equal(await bucket.delete("k"), true);
        assert.equal(await bucket.delete("k"), false);
        assert.equal(await bucket.get("k"), undefined);
      });
    }

    test("a single read returns the same entry as the JSON of a batch", async () => {
      warnings.length = 0;
      const name = uniqueName();
      const compare = async (type, key) => {
        const bucket = db.session().bucket(name, { type, ...(type !== "consistent" && { r: "all" }) });
        const [single, [batched]] = [await bucket.fetch(key), await bucket.batch().get(key).exec()];
        assert.deepEqual({ ...single, values: single.values }, { ...batched, values: batched.values }, `${type} ${key}`);
      };
      const values = {
        compressible: ["tea ".repeat(50_000)],
        compressed: [gzipSync("tea"), { "Content-Encoding": "gzip" }],
        corrupt: ["tea", { "Content-Encoding": "gzip" }],
        unknownEncoding: ["tea", { "Content-Encoding": "other" }],
        notUtf8: [Uint8Array.of(255)],
        expiring: ["tea", { "X-Cartwheel-Expires": "+1h" }],
        metadata: ["tea", { "X-Riak-Meta-Large": "x".repeat(30_000) }],
      };
      for (const type of ["default", "consistent"]) {
        await compare(type, "missing");
        for (const [key, [body, headers]] of Object.entries(values)) {
          await putWithoutClient(`/types/${type}/buckets/${name}/keys/${key}`, body, { "Content-Type": "text/plain", ...headers });
          await compare(type, key);
        }
        await db.bucket(name, { type }).delete("expiring");
        await compare(type, "expiring");
      }
      await db.bucket(name).batch().put("siblings", 1).put("siblings", 2, { context: "" }).exec();
      await compare("default", "siblings");
      await db.counter(name, "k").increment();
      await compare("counters", "k");
      assert.deepEqual(warnings, []);
    });

    test("keys may have any character", async () => {
      const name = `${uniqueName()}/+ é`;
      const bucket = db.bucket(name, { merge: highest });
      const keys = [".", "..", "%2E", "a/../b", "a+b c", "?#&\\", "\0\n", "😀💀", "__proto__"].sort();
      for (const key of keys) {
        await bucket.put(key, key);
        assert.equal(await bucket.update(key, (value) => `${value}!`), `${key}!`);
        assert.equal(await db.counter(name, key).increment(2), 2);
      }
      const entries = await collect(bucket.entries());
      assert.deepEqual(
        entries.map(({ key, value }) => [key, value]),
        keys.map((key) => [key, `${key}!`]),
      );
      assert.deepEqual(await collect(bucket.keys({ prefix: "a+" })), ["a+b c"]);
      assert.deepEqual(await collect(db.buckets({ prefix: name })), [name]);
      assert.equal(await bucket.delete(".."), true);
    });

    test("a key that is not UTF-8, with a value that is not JSON, can be listed and deleted", async () => {
      const name = uniqueName();
      await putWithoutClient(`/buckets/${name}/keys/a%FF`, "{", { "Content-Type": "application/json" });
      const [entry] = await collect(db.bucket(name).entries());
      assert.throws(() => entry.value, /is not JSON/);
      assert.equal(await db.bucket(name).delete(entry.key), true);
    });

    test("quorums reach the server, and cause no warnings", async () => {
      warnings.length = 0;
      const bucket = db.bucket(uniqueName(), { r: 2, pr: 1, w: "all", pw: 1, merge: highest });
      await bucket.put("k", 1);
      await bucket.update("k", (n) => n + 1);
      await bucket.delete("k");
      assert.deepEqual(warnings, []);
      await assert.rejects(bucket.get("k", { r: 4 }), { name: "RequestError", httpStatus: 400 });
      await assert.rejects(oneNode.bucket(uniqueName(), { w: "all" }).put("k", 1, { w: 4 }), { name: "RequestError", httpStatus: 400 });
    });

    test("a missing bucket type is not a missing key", async () => {
      const bucket = db.bucket("b", { type: "notfound" });
      await assert.rejects(bucket.get("k"), { name: "RequestError", httpStatus: 404 });
      await assert.rejects(collect(bucket.keys()), { name: "RequestError", httpStatus: 404 });
    });

    test("values expire", async () => {
      const bucket = db.bucket(uniqueName());
      const ttl = new Date(Date.now() + LONG);
      await bucket.put("k", 1, { ttl });
      assert.deepEqual((await bucket.fetch("k")).expires, ttl);
      await bucket.put("k", 2, { ttl: 1 });
      while ((await bucket.get("k")) !== undefined) await sleep(1);
    });

    test("update merges siblings, and keeps a concurrent write as a sibling", async () => {
      const name = uniqueName();
      const plain = db.bucket(name);
      await plain.batch().put("k", 1).put("k", 2, { context: "" }).exec();
      await assert.rejects(plain.get("k"), { name: "SiblingsError" });
      await db.bucket(name, { merge: ([a, b]) => a + b }).update("k", async (value) => {
        await plain.put("k", 10, { w: "all" });
        return value + 1;
      });
      assert.deepEqual(new Set((await plain.fetch("k")).values), new Set([4, 10]));
    });

    test("update refuses a bucket in which it could lose a change, before it calls the function", async () => {
      const name = uniqueName();
      for (const resolve of [undefined, "lww", "siblings", "json_merge"]) {
        await assert.rejects(db.bucket(name, { resolve }).update("k", assert.fail), { name: "RequestError", message: /"merge".*"consistent"/ });
      }

      await db.bucket(name).setProperties({ allow_mult: false });
      await assert.rejects(db.bucket(name, { merge: highest }).update("k", assert.fail), { name: "RequestError", message: /allow_mult/ });
    });

    test("update sees the siblings that a bucket property hides, or lets the node merge them", async () => {
      const name = uniqueName();
      const bucket = db.bucket(name, { w: "all" });
      await bucket.setProperties({ resolve: "lww" });
      for (const key of ["a", "b"]) await bucket.batch().put(key, [1]).put(key, [2], { context: "" }).exec();

      const append = (list) => [...list, 3];
      assert.deepEqual(await db.bucket(name, { merge: (lists) => lists.flat().sort() }).update("a", append), [1, 2, 3]);
      assert.deepEqual(await db.bucket(name, { resolve: "union" }).update("b", append), [1, 2, 3]);
    });

    for (const type of ["default", "consistent"]) {
      test(`update keeps the attributes of a value, and can change its expiry time, in the ${type} type`, async () => {
        const name = uniqueName();
        const bucket = db.bucket(name, { type, merge: highest });
        const path = `/v1/types/${type}/buckets/${name}/keys/k`;
        const attributes = async () => {
          const response = await fetch(`${endpoints[0]}${path}?format=json`);
          const { content_type, expires, meta, indexes, link } = await response.json();
          return { content_type, expires, meta, indexes, link };
        };
        await putWithoutClient(path, "1", {
          "Content-Type": "application/vnd.count+json",
          "X-Cartwheel-Expires": "+1h",
          "X-Cartwheel-Meta-Author": "Ren\xc3\xa9",
          "X-Cartwheel-Index-tag_bin": "a,b, c",
          Link: '</buckets/b/keys/other>; riaktag="next"',
        });
        const before = await attributes();

        assert.equal(await bucket.update("k", (n) => n + 1), 2);
        assert.deepEqual(await attributes(), before);

        await bucket.update("k", (n) => n, { ttl: 86_400_000 });
        assert.ok((await bucket.fetch("k")).expires > new Date(before.expires));

        await bucket.update("k", (n) => n, { ttl: "never" });
        assert.deepEqual(await attributes(), { ...before, expires: undefined });
      });
    }

    test("a slip in a put or a batch is refused before anything is sent", async () => {
      const bucket = db.bucket(uniqueName());
      assert.throws(() => bucket.batch({ ttl: 1000 }), /batch\(\) has no options/);
      await assert.rejects(bucket.put("k", "é", { contentType: "text/plain; charset=iso-8859-1" }), /pass bytes/);

      await bucket.put("k", "e", { contentType: "text/plain; charset=iso-8859-1" });
      assert.equal(await bucket.get("k"), "e");
    });

    test("update keeps a content type and an encoding only if they fit the new value", async () => {
      const name = uniqueName();
      const bucket = db.bucket(name, { merge: highest });
      const gzip = { "Content-Type": "text/csv", "Content-Encoding": "gzip" };
      for (const [body, headers, value, type, encoding] of [
        ["a", { "Content-Type": "text/csv" }, "b", "text/csv"],
        ["a", { "Content-Type": "text/csv; charset=iso-8859-1" }, "é", "text/csv; charset=utf-8"],
        ["a", { "Content-Type": "text/csv" }, { a: 1 }, "application/json"],
        ["a", { "Content-Type": "text/csv" }, Uint8Array.of(255), "application/octet-stream"],
        ["a", { "Content-Type": "image/png" }, Uint8Array.of(255), "image/png"],
        ["a", { "Content-Type": "application/x-www-form-urlencoded" }, "", "text/plain; charset=utf-8"],
        [gzipSync("a"), gzip, new Uint8Array(gzipSync("b")), "text/csv", "gzip"],
        [gzipSync("a"), gzip, "b", "text/csv"],
      ]) {
        await putWithoutClient(`/v1/buckets/${name}/keys/k`, body, headers);
        await bucket.update("k", () => value);

        const stored = await (await fetch(`${endpoints[0]}/v1/buckets/${name}/keys/k?format=json`)).json();
        assert.deepEqual([stored.content_type, stored.content_encoding, await bucket.get("k")], [type, encoding, value]);
      }
    });

    test("siblings expire with the last of them, and update keeps that time", async () => {
      const bucket = db.bucket(uniqueName(), { merge: highest, w: "all" });
      const [early, late] = [1, 2].map((n) => new Date(Date.now() + n * LONG));
      await bucket.put("k", 1, { ttl: late, meta: { by: "anna" } });
      await bucket.put("k", 2, { ttl: early, meta: { by: "anna" }, context: "" });
      const times = async () => bucket.fetch("k").then(({ expires, refreshAt, meta }) => [expires, refreshAt, meta]);
      assert.deepEqual(await times(), [late, early, { by: "anna" }]);

      await bucket.update("k", (n) => n + 1);
      assert.deepEqual(await times(), [late, undefined, { by: "anna" }]);

      await bucket.put("k", 4, { context: "" });
      await bucket.update("k", (n) => n + 1);
      assert.equal((await bucket.fetch("k")).expires, undefined);
    });

    test("the context of a missing key spares a newer value", async () => {
      const name = uniqueName();
      const bucket = db.bucket(name, { w: "all" });
      const { context } = await db.bucket(name, { merge: highest }).fetch("k");
      assert.equal((await bucket.fetch("k")).context, context);
      await bucket.put("k", "newer");

      await bucket.delete("k", { context });
      await bucket.put("k", "older", { context });
      assert.deepEqual((await bucket.fetch("k")).values.sort(), ["newer", "older"]);
    });

    test("metadata is written and read in every form of request", async () => {
      const bucket = db.bucket(uniqueName());
      const meta = { Author: "René 😀", empty: "" };
      await bucket.put("single", 1, { meta });
      await bucket.put("sibling", 1, { meta, context: "" });
      await bucket.batch().put("batch", 1, { meta }).put("batch-sibling", 1, { meta, context: "" }).exec();

      const entries = [await bucket.fetch("batch"), ...(await collect(bucket.entries()))];
      assert.deepEqual(entries.map((entry) => entry.meta), Array(5).fill({ author: "René 😀", empty: "" }));
    });

    test("lists and queries have pages, a start and a count", async () => {
      const bucket = db.bucket(uniqueName());
      await ["a", "b+", "c", "d"].reduce((batch, key) => batch.put(key, { n: 1 }), bucket.batch()).exec();
      await bucket.declareIndex("n_int", "/n");

      const options = { limit: 3 };
      const listings = [bucket.keys(options), bucket.entries(options), bucket.queryKeys("n_int", 1, options), bucket.query("n_int", 1, options)];
      for (const listing of listings) {
        const first = await listing.page(null);
        const second = await listing.page(first.continuation);
        const keys = [first, second].map(({ items }) => items.map((item) => item.key ?? item));
        assert.deepEqual([...keys, second.continuation], [["a", "b+", "c"], ["d"], undefined]);
        assert.equal(encodeURIComponent(first.continuation), first.continuation);
      }

      assert.deepEqual(await collect(bucket.keys({ start: "b+", limit: 2 })), ["b+", "c"]);
      assert.deepEqual([await bucket.count(), await bucket.count({ prefix: "b+" })], [4, 1]);
    });

    test("indexes are declared and dropped one by one", async () => {
      const bucket = db.bucket(uniqueName());
      await bucket.put("k", { a: "x", b: "y" });
      await bucket.declareIndex("a_bin", "/a");
      await bucket.declareIndex("ab_bin", ["/a", "/b"]);
      assert.deepEqual(await collect(bucket.queryKeys("ab_bin", "x|y")), ["k"]);

      await bucket.dropIndex("ab_bin");
      assert.deepEqual((await bucket.properties()).indexes, { a_bin: "/a" });
      await assert.rejects(bucket.dropIndex("ab_bin"), { name: "RequestError", code: "unknown_index" });
      await assert.rejects(bucket.setProperties({ alow_mult: false }), { name: "RequestError", code: "invalid_properties" });
    });

    test("Riak's counter needs its type, and never seems to be zero", async () => {
      const name = uniqueName();
      const counter = db.counter(name, "k", { type: "default" });
      assert.equal(await counter.increment(2n ** 60n, { ttl: LONG }), 2n ** 60n);
      assert.equal(await counter.get(), 2n ** 60n);
      await assert.rejects(db.counter(name, "k").get(), { name: "RequestError", message: /type: "default"/ });
      assert.equal(await db.counter(name, "k", { type: "counters" }).get(), 0);

      await db.bucket(name).put("plain", 1);
      assert.equal(await counter.delete(), true);
      for (const key of ["k", "plain", ".."]) assert.equal(await db.counter(name, key).get(), 0);
    });

    test("a feed applies the bucket's rule, and keeps large integers", async () => {
      const name = uniqueName();
      const bucket = db.bucket(name, { w: "all" });
      await bucket.batch().put("k", 1).put("k", 2, { context: "" }).put("large", [2n ** 60n]).put("null", null).exec();

      for (const options of [{ resolve: "max" }, { merge: highest }]) {
        const events = await collect(db.bucket(name, options).watch({ since: "all", enable: true, follow: false }));
        const values = events.filter(({ exists }) => exists).map(({ key, value }) => [key, value]);
        assert.deepEqual(Object.fromEntries(values), { k: 2, large: [2n ** 60n], null: null });
      }
    });

    test("a merge function receives identical siblings", async () => {
      const bucket = db.bucket(uniqueName(), { merge: (values) => values.reduce((a, b) => a + b), w: "all" });
      for (const amount of [5, 5, 7]) await bucket.put("k", amount, { context: "" });
      assert.equal(await bucket.get("k"), 17);
      assert.equal((await collect(bucket.entries()))[0].values.length, 3);
      await bucket.update("k", (total) => total + 1);
      assert.deepEqual((await bucket.fetch("k")).values, [18]);
    });

    test("identical siblings are one value, and the server resolves different siblings on request", async () => {
      warnings.length = 0;
      const name = uniqueName();
      const [plain, latest] = [db.bucket(name), db.bucket(name, { resolve: "lww", w: "all" })];
      for (const value of [1, 1]) await latest.put("k", value, { context: "" });
      assert.equal(await plain.get("k"), 1);
      await latest.put("k", 2, { context: "" });
      await assert.rejects(plain.get("k"), { name: "SiblingsError" });
      assert.equal(await latest.get("k"), 2);
      for (const entries of [
        await latest.batch().get("k").put("other", 1).exec(),
        await collect(latest.entries()),
        await collect(latest.query("$key", "k")),
      ]) {
        assert.equal(entries.find(({ key }) => key === "k").value, 2);
      }
      await latest.put("k", 3);
      assert.equal(await plain.get("k"), 3);
      assert.deepEqual(warnings, []);
    });

    test("version 0 means that the key is absent", async () => {
      const bucket = db.bucket(uniqueName(), { type: "consistent" });
      await bucket.put("k", 1, { ifVersion: 0n });
      await assert.rejects(bucket.put("k", 2, { ifVersion: 0 }), { name: "ConditionError" });
      await assert.rejects(bucket.delete("k", { ifVersion: 0n }), { name: "ConditionError" });
      assert.equal(await bucket.get("k"), 1);
    });

    test("a query returns a key once for each matching term", async () => {
      const name = uniqueName();
      await putWithoutClient(`/buckets/${name}/keys/k`, "a,b", { "Content-Type": "text/csv", "X-Riak-Index-mail_bin": "a+b@c, z" });
      const [hit] = await collect(db.bucket(name).query("mail_bin", "a+b@c"));
      assert.deepEqual([hit.key, hit.term, hit.value], ["k", "a+b@c", "a,b"]);
      assert.equal((await collect(db.bucket(name).query("mail_bin", { from: "a", to: "z" }))).length, 2);
    });

    test("conditions are atomic, or are rejected", async () => {
      const name = uniqueName();
      const bucket = db.bucket(name, { type: "consistent" });
      await Promise.all([1, 2, 3].map(() => bucket.update("k", (n = 0) => n + 1)));
      const { value, version } = await bucket.fetch("k");
      assert.equal(value, 3);
      const written = await bucket.put("k", 4, { ifVersion: version });
      await assert.rejects(bucket.delete("k", { ifVersion: version }), { name: "ConditionError", version: written.version });
      await assert.rejects(oneNode.bucket(name).put("k", 1, { ifAbsent: true }), { name: "RequestError", httpStatus: 400 });
    });

    test("counters have 64 bits, and count a named event once", async () => {
      const counter = db.counter(uniqueName(), "k");
      assert.equal(await counter.increment(2n ** 62n), 2n ** 62n);
      await counter.increment(1, { requestId: "order-17" });
      assert.equal(await counter.increment(1, { requestId: "order-17" }), 2n ** 62n + 1n);
      assert.equal(await counter.delete(), true);
      assert.equal(await counter.get(), 0);
    });

    test("a removal from a set ignores missing elements, and spares additions after its context", async () => {
      const set = db.set(uniqueName(), "k");
      await set.remove("tea");
      await set.add(new Set(["tea", "jam", "milk"]));
      await set.remove(["jam", "missing"]);
      const { value, context } = await set.fetch();
      await set.add("tea");
      await set.remove(value, { context });
      assert.deepEqual(await set.get(), ["tea"]);
    });

    test("maps have nested fields", async () => {
      const map = db.map(uniqueName(), "k");
      await map.update({ a_register: "x", b_flag: true, c_map: { d_counter: 2n ** 60n, e_set: { add: ["y", "z"] } } });
      await map.update({ b_flag: false, c_map: { e_set: { remove: "y" } } });
      await map.remove(["a_register", "missing_flag"]);
      assert.deepEqual(await map.get(), { b_flag: false, c_map: { d_counter: 2n ** 60n, e_set: ["z"] } });
    });

    test("batches and lists span several requests", async () => {
      const bucket = db.bucket(uniqueName());
      const keys = Array.from({ length: 1001 }, (_, i) => String(i)).sort();
      const batch = bucket.batch();
      for (const key of keys) batch.put(key, key);
      const results = await batch.get("7").exec();
      assert.equal(results.at(-1).value, "7");
      assert.deepEqual(await collect(bucket.keys()), keys);
      assert.deepEqual(await collect(bucket.keys({ limit: 2 })), ["0", "1"]);
    });

    test("a failed batch has the result of each operation", async () => {
      const batch = db.bucket(uniqueName(), { type: "consistent" }).batch();
      batch.put("k", 1, { ifAbsent: true }).put("k", 2, { ifAbsent: true }).get("k");
      const { results } = await batch.exec().catch((error) => error);
      assert.deepEqual([results[0], results[1].name, results[2].value], [undefined, "ConditionError", 1]);
    });

    test("a session combines the tokens of many concurrent writes", async () => {
      const name = uniqueName();
      const session = db.session();
      await Promise.all(Array.from({ length: 20 }, (_, i) => session.bucket(name, { w: 1 }).put("k", i, { context: "" })));
      const continued = db.session(session.export());
      const [entry] = await continued.bucket(name, { r: 1 }).batch().get("k").exec();
      assert.equal(entry.values.length, 20);
      assert.ok(continued.export().length < session.export().length);
    });

    test("a feed continues from a cursor", async () => {
      const bucket = db.bucket(uniqueName());
      await bucket.put("a b", 1);
      await assert.rejects(collect(bucket.watch()), /enable: true/);
      const initial = await collect(bucket.watch({ since: "all", enable: true, follow: false }));
      assert.equal(initial.find(({ key }) => key === "a b").value, 1);
      await bucket.delete("a b");
      const later = await collect(bucket.watch({ since: initial.at(-1).position, follow: false }));
      assert.equal(later.findLast(({ key }) => key === "a b").exists, false);
    });

    test("a waiter reserves the lock, and gets it with a higher token", async () => {
      const name = uniqueName();
      const listKeys = () => collect(db.bucket(name, { type: "consistent" }).keys());
      const first = await db.acquire(name, "k", { ttl: LONG });
      const waiter = db.acquire(name, "k", { ttl: LONG });
      while (!(await listKeys()).includes("cartwheel:lock-waiter:8254c329a92850f6d539dd376f4816ee")) await sleep(10);
      await first.release();
      const second = await waiter;
      assert.ok(second.token > first.token);
      await assert.rejects(db.acquire(name, "k", { wait: 0 }), { name: "LockedError" });
      await second.release();
    });

    test("lock releases after an exception, and reports a lock that was taken away", async () => {
      const name = uniqueName();
      const bucket = db.bucket(name, { type: "consistent" });
      const options = { ttl: LONG, wait: 0 };
      const fail = () => Promise.reject(new RangeError());
      await assert.rejects(db.lock(name, "k", fail, options), RangeError);
      const takeAway = () => bucket.put("k", "another holder");
      await assert.rejects(db.lock(name, "k", takeAway, options), { name: "LeaseLostError" });
      assert.equal(await bucket.get("k"), "another holder");
    });

    test("close ends feeds and leases", async () => {
      const client = createClient({ endpoints, timeout: 60_000, onWarning() {} });
      const lease = await client.acquire(uniqueName(), "k", { ttl: LONG });
      const feed = client.bucket(uniqueName()).watch({ enable: true });
      await feed.next();
      const endings = [once(lease.signal, "abort"), assert.rejects(collect(feed), /has been closed/)];
      client.close();
      await Promise.all(endings);
      await assert.rejects(client.counter("b", "k").increment(), /has been closed/);
    });
  });
}

const { CARTWHEEL_TEST_SECURE_ENDPOINT: secureEndpoint, CARTWHEEL_TEST_CERTS: certs } = process.env;

test("TLS and tokens", { skip: !secureEndpoint && "set CARTWHEEL_TEST_SECURE_ENDPOINT and CARTWHEEL_TEST_CERTS" }, async () => {
  const tls = { ca: readFileSync(`${certs}/ca/ca.crt`) };
  const token = readFileSync(`${certs}/admin.token`, "utf8");
  const open = (options) => node.createClient({ endpoints: secureEndpoint, timeout: 60_000, retries: 0, ...options }).bucket("b");
  await open({ tls, token, retries: 3 }).put("k", 1);
  const events = await collect(open({ tls, token, retries: 3 }).watch({ since: "all", enable: true, follow: false }));
  assert.equal(events.find(({ key }) => key === "k").value, 1);
  assert.equal(await open({ tls: { ca: [tls.ca, String(tls.ca)] }, token, retries: 3 }).get("k"), 1);
  await assert.rejects(open({ tls }).get("k"), { name: "AuthError", httpStatus: 401 });
  await assert.rejects(open({ token }).put("k", 2, { context: "" }), { name: "UnavailableError", message: /Check the option "tls"/ });
});
