// Writes and reads values of 8 MB in every way that has its own encoding.

import assert from "node:assert";
import { randomFillSync } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { createClient } from "../../../../../clients/js/src/node.js";

/** @type {Record<string, Uint8Array | string>} */
const values = { random: randomFillSync(new Uint8Array(8_000_000)), zeros: "\0".repeat(8_000_000) };
const db = createClient({ endpoints: process.env.CARTWHEEL_ENDPOINT });
const bucket = db.bucket("js");
await bucket.put("zeros", values.zeros, { contentType: "text/plain" });
await bucket.batch().put("random", values.random).exec();

const entries = await bucket.batch().get("random").get("zeros").exec();
for (const key of Object.keys(values)) entries.push({ key, value: await bucket.get(key) });
for await (const event of bucket.watch({ since: "all" })) {
  if (event.kind === "entry" && entries.push(event) === 6) break;
}
for (const [i, { key, value }] of entries.entries()) assert(isDeepStrictEqual(value, values[key]), `read ${i} of ${key} differs`);
db.close();
