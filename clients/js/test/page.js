// Runs in a browser, on another origin than the node. The Go test that opens the page checks the result.

import { createClient } from "../src/browser.js";

export async function run(endpoint) {
  const db = createClient({ endpoints: endpoint, timeout: 60_000 });
  const seen = {};

  const bucket = db.session().bucket("browser", { merge: (siblings) => Math.max(...siblings) });
  for (const key of ["..", "a+b/é"]) {
    await bucket.put(key, 1);
    await bucket.update(key, (n) => n + 1);
  }
  for await (const event of bucket.watch({ since: "all", enable: true })) {
    if (event.caughtUp) break;
    if (event.exists) seen[event.key] = String(event.value);
  }

  const raw = db.bucket("raw");
  await raw.put("bytes", Uint8Array.of(0, 255), { ttl: 600_000 });
  const { value, expires } = await raw.fetch("bytes");
  seen.bytes = `${value} ${expires instanceof Date}`;
  await raw.put("bytes", "sibling", { context: "" });
  seen.siblings = String((await raw.fetch("bytes")).values.length);
  await fetch(`${endpoint}/buckets/raw/keys/encoded`, { method: "PUT", headers: { "Content-Encoding": "gzip" }, body: "AB" });
  seen.encoded = String(await raw.get("encoded"));

  const counter = db.counter("browser", "lose-response");
  seen.before = String(await counter.get());
  await counter.increment(2n ** 53n + 1n);
  seen.after = String(await counter.get());

  const contend = () => db.acquire("browser", "lock", { wait: 0 }).catch((error) => error.name);
  seen.contender = await db.lock("browser", "lock", contend, { ttl: 600_000 });
  return seen;
}
