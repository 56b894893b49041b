// Runs the requests of the fault scenarios that all clients share. internal/testkit/e2e/clients defines the protocol.

import { createInterface } from "node:readline";
import { BatchError, createClient } from "cartwheel-client";
import { collect } from "./helpers.js";

const ERROR_KINDS = {
  UnavailableError: "unavailable",
  UnknownOutcomeError: "unknown",
  ConditionError: "condition",
  FeedGoneError: "gone",
  LockedError: "locked",
  LeaseLostError: "lease_lost",
};

const db = createClient({ endpoints: process.argv.slice(2), timeout: 60_000 });
let feed;
let lease;

async function execute(request) {
  const { op, type, key, request_id: requestId } = request;
  const bucket = db.bucket(request.bucket, { type });
  switch (op) {
    case "put":
      await bucket.put(key, request.value, { context: "", ifAbsent: request.if_absent, requestId });
      return {};
    case "replace":
      await bucket.put(key, request.value);
      return {};
    case "update":
      await bucket.update(key, (old = "") => old + request.value, { r: request.r, w: request.w, consistency: request.consistency });
      return {};
    case "delete":
      await bucket.delete(key);
      return {};
    case "batch_get":
      await request.keys.reduce((batch, name) => batch.get(name), bucket.batch()).exec();
      return {};
    case "get": {
      const { values } = await bucket.fetch(key, { consistency: request.consistency });
      return { values };
    }
    case "increment":
      await db.counter(request.bucket, key, { type }).increment(1, { requestId });
      return {};
    case "batch_increment":
      await request.keys.reduce((batch, name) => batch.increment(name), bucket.batch()).exec();
      return {};
    case "keys":
      return { keys: await collect(bucket.keys()) };
    case "query": {
      const hits = await collect(bucket.query("tag_bin", request.value));
      return { keys: hits.map((hit) => hit.key) };
    }
    case "watch":
      await feed?.return();
      feed = bucket.watch({ since: request.since });
      return {};
    case "next": {
      const { value: event } = await feed.next();
      return { key: event.key, cursor: event.position, caught_up: event.caughtUp };
    }
    case "lock":
      lease = await db.acquire(request.bucket, key, { type, ttl: request.ttl_ms, wait: 0 });
      return { token: String(lease.token) };
    case "held":
      return { held: lease.held };
    case "unlock":
      await lease.release();
      return {};
    default:
      throw new Error(`There is no operation "${op}".`);
  }
}

function toReply(error) {
  const { name, message, requestId } = error instanceof BatchError ? error.cause : error;
  return { error: ERROR_KINDS[name] ?? "other", message, request_id: requestId };
}

for await (const line of createInterface({ input: process.stdin })) {
  const reply = await execute(JSON.parse(line)).catch(toReply);
  console.log(JSON.stringify(reply));
}
db.close();
