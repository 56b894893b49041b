// Runs the requests of the scenarios that all clients share. internal/testkit/e2e/clients defines the protocol.

import assert from "node:assert/strict";
import { createInterface } from "node:readline";
import { BatchError, createClient } from "cartwheel-client";

const ERROR_KINDS = {
  UnavailableError: "unavailable",
  TimeoutError: "unavailable",
  UnknownOutcomeError: "unknown",
  ConditionError: "condition",
  PartialResultError: "partial",
  SiblingsError: "siblings",
  RequestError: "rejected",
  FeedGoneError: "gone",
  LockedError: "locked",
  LeaseLostError: "lease_lost",
  TypeError: "argument",
};
const NEVER = -1;

let db = createClient({ endpoints: process.argv.slice(2), timeout: 60_000 });
let feed;
let lease;
let changes;

/** Returns those of the named options that the request has. */
function pick(request, ...names) {
  const options = {
    ...request,
    signal: request.deadline_ms && AbortSignal.timeout(request.deadline_ms),
    ttl: request.ttl_ms === NEVER ? "never" : request.ttl_ms,
    requestId: request.request_id,
    ifAbsent: request.if_absent,
    ifVersion: request.if_version && BigInt(request.if_version),
    allowEmpty: request.allow_empty,
    merge: request.merge && ((siblings) => siblings.toSorted().join("+")),
  };
  return Object.fromEntries(names.filter((name) => options[name] !== undefined).map((name) => [name, options[name]]));
}

/** Calls `put` or `delete` on a bucket or a batch. */
function startWrite(target, request) {
  const options = pick(request, "context", "ifAbsent", "ifVersion", "requestId", "ttl", "meta", "signal");
  if (request.op === "delete") {
    return target.delete(request.key, options);
  }
  return target.put(request.key, request.json ?? request.value, options);
}

async function execute(request) {
  const { op, key, value } = request;
  const bucket = db.bucket(request.bucket, pick(request, "type", "consistency", "r", "w", "resolve", "merge"));
  const address = [request.bucket, key, pick(request, "type")];
  const signal = pick(request, "signal");
  const apply = pick(request, "signal", "requestId", "ttl");

  switch (op) {
    case "connect": {
      const previous = db;
      db = createClient({ endpoints: request.endpoint, timeout: 60_000, token: request.token, allowInsecureToken: request.allow_insecure });
      previous.close();
      return {};
    }

    case "get": {
      const stored = await bucket.get(key, signal);
      return { values: stored === undefined ? [] : [show(stored)] };
    }
    case "fetch":
      return describeEntry(await bucket.fetch(key, signal));
    case "put":
    case "put_user":
      await startWrite(bucket, request);
      return {};
    case "delete":
      return { found: await startWrite(bucket, request) };
    case "update": {
      const stored = await bucket.update(key, (old) => change(old, request), pick(request, "signal", "ttl"));
      return { values: [show(stored)] };
    }
    case "batch":
      return runBatch(bucket.batch(), request);
    case "get_user": {
      const user = await bucket.get(key);
      return { values: [`${user.name} is ${user.age}`] };
    }

    case "counter":
      return { count: await db.counter(...address).get(signal) };
    case "increment":
      return { count: await db.counter(...address).increment(1, apply) };
    case "add":
      await db.set(...address).add(value, apply);
      return {};
    case "remove":
      await db.set(...address).remove(value, apply);
      return {};
    case "set_register":
      await db.map(...address).update({ name_register: value }, apply);
      return {};

    case "keys":
    case "entries":
      return readList(bucket[op](pick(request, "prefix", "start", "limit", "partial", "signal")), request);
    case "buckets":
      return readList(db.buckets(pick(request, "prefix", "limit", "partial", "signal")), request);
    case "query":
    case "query_keys": {
      const match = request.end ? { from: value, to: request.end } : value;
      const method = op === "query" ? "query" : "queryKeys";
      return readList(bucket[method](request.index, match, pick(request, "limit", "partial", "allowEmpty", "signal")), request);
    }
    case "count":
      return { count: await bucket.count(pick(request, "prefix", "partial", "signal")) };
    case "declare_index":
      await bucket.declareIndex(request.index, request.pointers.length === 1 ? request.pointers[0] : request.pointers, signal);
      return {};
    case "drop_index":
      await bucket.dropIndex(request.index, signal);
      return {};
    case "properties":
      return { properties: await bucket.properties(signal) };
    case "set_properties":
      await bucket.setProperties(request.properties, signal);
      return {};

    case "watch":
      await feed?.return();
      feed = bucket.watch({ since: request.since });
      return {};
    case "next": {
      const { value: event } = await feed.next();
      return event.kind === "cursor" ? { cursor: event.position, caught_up: event.caughtUp } : describeEntry(event);
    }

    case "lock":
      lease = await db.acquire(request.bucket, key, { wait: 0, ...pick(request, "type", "ttl", "signal") });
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

function change(old = "", request) {
  changes++;
  return request.json ?? old.concat(request.value);
}

async function runBatch(batch, request) {
  for (const line of request.batch) {
    if (line.op === "fetch") {
      batch.get(line.key);
    } else if (line.op === "increment") {
      batch.increment(line.key, 1, pick(line, "ttl", "requestId"));
    } else {
      startWrite(batch, line);
    }
  }

  try {
    return { results: (await batch.exec(pick(request, "signal"))).map(describeResult) };
  } catch (error) {
    if (!(error instanceof BatchError)) {
      throw error;
    }
    return { results: error.results.map(describeResult) };
  }
}

async function readList(results, request) {
  let page = { items: [] };
  let failure;
  try {
    if (request.page) page = await results.page(request.continuation);
    else for await (const item of results) page.items.push(item);
  } catch (error) {
    page = error.page ?? page;
    failure = describeError(error);
  }

  const { items, continuation } = page;
  if (!["entries", "query"].includes(request.op)) {
    return { keys: items, continuation, ...failure };
  }
  return { keys: items.map((entry) => entry.key), results: items.map(describeEntry), continuation, ...failure };
}

function show(value) {
  return typeof value === "string" ? value : JSON.stringify(value);
}

function describeEntry({ key, values, context, version, meta, expires, refreshAt }) {
  return { key, values: values.map(show), context, version: version?.toString(), meta, expires, refresh_at: refreshAt };
}

function describeError(error) {
  assert.equal(error.status ?? error.statusCode, undefined, "Express would send this status to the visitor.");
  const { name, message, httpStatus, requestId, context, count } = error;
  const gaps = error.gaps?.map(({ partition }) => partition);
  return { error: ERROR_KINDS[name] ?? "other", message, status: httpStatus, request_id: requestId, context, count, gaps };
}

function describeResult(result) {
  if (result instanceof Error) {
    return describeError(result);
  }
  return result === undefined ? {} : describeEntry(result);
}

for await (const line of createInterface({ input: process.stdin })) {
  changes = 0;
  const reply = await execute(JSON.parse(line)).catch(describeError);
  console.log(JSON.stringify({ ...reply, changes }));
}
db.close();
