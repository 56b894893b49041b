// The store for express-session. A session is a linearizable key, and its fields are written only on the condition of a version.
// Such a write cannot bring back a deleted key, with or without a tombstone.

import { AsyncLocalStorage } from "node:async_hooks";
import { createHash } from "node:crypto";
import { nextTick } from "node:process";
import session from "express-session";
import { checkNumber, checkOptions } from "./arguments.js";
import { ConditionError, UnavailableError, UnknownOutcomeError } from "./errors.js";
import { SessionEndedError, holdResponse, openResponseOf } from "./express-response.js";
import { hasNewValues, hasSameFields, isUpToDate, mergeSession } from "./express-rules.js";
import { backoff, sleep } from "./timing.js";

/** @import * as api from "./api.js" */
/** @import * as declared from "./express-api.js" */
/** @import { Fields, Snapshot } from "./express-rules.js" */

const ONE_DAY = 86_400_000;
const MAX_TTL = 36_500 * ONE_DAY; // A node rejects longer lifetimes.
const MAX_ATTEMPTS = 100;
const MAX_UNKNOWN_OUTCOMES = 3;

/** @implements {declared.CartwheelStore} */
export class CartwheelStore extends session.Store {
  /** @type {api.Bucket<string>} Sessions are stored as text, so that JSON.parse decodes them as in other stores. */
  #bucket;
  #ttl;
  /** @type {WeakMap<object, Snapshot & {id: string, marks?: Record<string, unknown>}>} */
  #snapshots = new WeakMap();
  /** @type {WeakMap<object, Fields>} The fields of each session object at its last save, even if that save has failed. */
  #submitted = new WeakMap();
  /** @type {Map<string, Promise<unknown>>} The last write of each session that has writes in flight. */
  #writes = new Map();
  /** @type {Set<{sessionID: string, session?: unknown}>} The requests in flight that have loaded a session. */
  #requests = new Set();
  /** @type {AsyncLocalStorage<string>} The id of the session that the current request has failed to load. */
  #failedLoad = new AsyncLocalStorage();

  /**
   * @param {api.Database} client
   * @param {declared.StoreOptions} [options]
   */
  constructor(client, options = {}) {
    super();
    if (typeof client?.bucket !== "function") throw new TypeError("The first argument must be a client from createClient.");
    checkOptions(options, ["bucket", "ttl"]);
    const { bucket = "express-sessions", ttl = ONE_DAY } = options;
    checkNumber("ttl", ttl, 1, Number.MAX_SAFE_INTEGER);
    this.#bucket = client.bucket(bucket, { type: "consistent", consistency: "linearizable" });
    this.#ttl = ttl;
  }

  /** @type {declared.CartwheelStore["get"]} */
  get(id, callback) {
    report("load", this.#load(id), (error, data) => (error ? this.#failedLoad.run(id, callback, error) : callback(null, data)));
  }

  /** @type {declared.CartwheelStore["set"]} */
  set(id, data, callback) {
    report("save", holdResponse(Object(data).req, this.#save(id, data), callback), callback);
  }

  /** @type {declared.CartwheelStore["touch"]} */
  touch(id, data, callback) {
    report("extend", this.#extend(id, data), callback);
  }

  /** @type {declared.CartwheelStore["destroy"]} */
  destroy(id, callback) {
    // With `unset: "destroy"`, express-session deletes the session as the response ends, and does not say for which request.
    const logouts = [...this.#requests].filter((request) => request.sessionID === id && !request.session);
    // It also does so after a failed load, which would turn a short outage into a logout.
    const followsFailedLoad = callback?.name === "ondestroy" && logouts.length === 0 && this.#failedLoad.getStore() === id;

    const removed = followsFailedLoad ? Promise.resolve() : this.#enqueue(id, () => retry(() => this.#bucket.delete(keyOf(id))));
    report("delete", logouts.reduce((write, request) => holdResponse(request, write, callback), removed), callback);
  }

  /** @type {declared.CartwheelStore["all"]} */
  all(callback) {
    report("list", this.#forEach(({ value }) => JSON.parse(String(value))), callback);
  }

  /** @type {declared.CartwheelStore["length"]} */
  length(callback) {
    report("count", this.#forEach(() => null).then(({ length }) => length), callback);
  }

  /** @type {declared.CartwheelStore["clear"]} */
  clear(callback) {
    report("delete", this.#forEach(({ key }) => retry(() => this.#bucket.delete(key))), callback);
  }

  /** @type {declared.CartwheelStore["createSession"]} */
  createSession(request, data) {
    const created = super.createSession(request, data);
    const snapshot = this.#snapshots.get(data);
    if (snapshot) this.#snapshots.set(created, snapshot);

    const response = openResponseOf(request);
    if (response && !this.#requests.has(request)) {
      this.#requests.add(request);
      response.once("close", () => this.#requests.delete(request));
      response.once("pipe", () => report("save", this.#saveBeforePipe(request)));
    }
    return created;
  }

  /**
   * The visitor can receive all of a piped file, as from `sendFile`, before the response ends and express-session saves.
   * @param {{session?: session.Session}} request
   */
  async #saveBeforePipe(request) {
    const data = request.session;
    if (!data) return;

    const before = this.#submitted.get(data) ?? this.#snapshots.get(data)?.fields ?? { cookie: {} };
    if (!hasSameFields(before, toFields(data))) await holdResponse(request, this.#save(data.id, data));
  }

  /**
   * @template T
   * @param {(entry: api.Entry<string>) => T} visit
   */
  async #forEach(visit) {
    await Promise.allSettled(this.#writes.values()); // Each write reports its own error.
    const results = [];
    for await (const entry of this.#bucket.entries()) results.push(await visit(entry));
    return results;
  }

  /** @param {string} id */
  async #load(id) {
    // A browser can follow a redirect before its session is saved. Waiting also keeps new requests from growing the queue.
    await this.#awaitWrites(id);
    const text = await this.#bucket.get(keyOf(id));
    if (text === undefined) return null;
    const [data, fields] = [JSON.parse(text), JSON.parse(text)];
    this.#snapshots.set(data, { id, fields });
    return data;
  }

  /**
   * @param {string} id
   * @param {object} data
   */
  async #save(id, data) {
    const fields = toFields(data);
    const marks = markFields(data);
    this.#submitted.set(data, fields);
    await this.#enqueue(id, async () => {
      const before = this.#snapshotOf(id, data) ?? { id, fields: await retry(() => this.#create(id, fields)) };
      this.#snapshots.set(data, before); // Even if the update fails, the session must not be created again.
      const assigned = Object.keys(marks).filter((name) => before.marks && before.marks[name] !== marks[name]);
      await retry(() => this.#update(id, { fields: before.fields, assigned }, fields));
      this.#snapshots.set(data, { id, fields, marks });
    });
  }

  /**
   * @param {string} id
   * @param {session.SessionData} data
   */
  async #extend(id, data) {
    const after = toFields({ cookie: data.cookie });
    await this.#enqueue(id, () => {
      const cookie = this.#snapshotOf(id, data)?.fields.cookie ?? {};
      return retry(() => this.#update(id, { fields: { cookie } }, after));
    });
  }

  /**
   * Creates a session unless it exists, and returns the stored fields. A new session is empty, because a delayed copy of this
   * write could arrive after a logout.
   * @param {string} id
   * @param {Fields} fields
   * @returns {Promise<Fields>}
   */
  async #create(id, { cookie }) {
    const empty = JSON.stringify({ cookie });
    try {
      await this.#bucket.put(keyOf(id), empty, { ifAbsent: true, ttl: Math.max(this.#lifetimeOf({ cookie }), 1) });
      return { cookie };
    } catch (error) {
      if (!(error instanceof ConditionError)) throw error;
      return JSON.parse((await this.#bucket.get(keyOf(id))) ?? empty);
    }
  }

  /**
   * @param {string} id
   * @param {Snapshot} before
   * @param {Fields} after
   */
  async #update(id, before, after) {
    const { key, value, version, expires } = await this.#bucket.fetch(keyOf(id));
    if (value === undefined) {
      if (hasNewValues(before, after) && this.#lifetimeOf(after) > 0) throw new SessionEndedError("The session has expired or was destroyed.");
      return;
    }

    const stored = JSON.parse(value);
    const merged = mergeSession(before, after, stored);
    const ttl = this.#lifetimeOf(merged);
    if (ttl <= 0) {
      await this.#bucket.delete(key, { ifVersion: version });
    } else if (!isUpToDate(stored, (expires?.getTime() ?? Infinity) - Date.now(), merged, ttl)) {
      await this.#bucket.put(key, JSON.stringify(merged), { ifVersion: version, ttl });
    }
  }

  /**
   * Runs the writes of one session in the order of their calls, because an application need not wait for `save`.
   * @param {string} id
   * @param {() => Promise<unknown>} write
   */
  async #enqueue(id, write) {
    const done = this.#awaitWrites(id).then(write);
    this.#writes.set(id, done);
    try {
      await done;
    } finally {
      if (this.#writes.get(id) === done) this.#writes.delete(id);
    }
  }

  /**
   * An outage also fails the waiting calls, so that their timeouts do not add up. Other errors go only to the write's caller.
   * @param {string} id
   */
  async #awaitWrites(id) {
    try {
      await this.#writes.get(id);
    } catch (error) {
      if (error instanceof UnavailableError) throw error;
    }
  }

  /**
   * @param {string} id
   * @param {object} data
   */
  #snapshotOf(id, data) {
    const snapshot = this.#snapshots.get(data);
    return snapshot?.id === id ? snapshot : undefined;
  }

  /** @param {Fields} fields */
  #lifetimeOf({ cookie }) {
    return Math.min(cookie.expires ? new Date(cookie.expires).getTime() - Date.now() : this.#ttl, MAX_TTL);
  }
}

/**
 * A session id is a secret, whereas keys appear in lists and error messages.
 * @param {string} id
 */
function keyOf(id) {
  return createHash("sha256").update(id).digest("hex");
}

/**
 * @param {object} data
 * @returns {Fields}
 */
function toFields(data) {
  return { cookie: {}, ...JSON.parse(JSON.stringify(data)) };
}

/**
 * Returns a mark for each field, which changes with an assignment. Comparing values would miss a notice that is assigned a second time.
 * @param {object} data
 */
function markFields(data) {
  const markOf = (/** @type {string} */ name) => Object.getOwnPropertyDescriptor(data, name)?.get;
  for (const [name, value] of Object.entries(data)) {
    const set = (/** @type {unknown} */ next) => Object.defineProperty(data, name, { value: next, writable: true });
    if (!markOf(name)) Reflect.defineProperty(data, name, { get: () => value, set });
  }
  return Object.fromEntries(Object.keys(data).map((name) => [name, markOf(name)]));
}

/**
 * Repeats an idempotent write after a conflict or an unknown outcome.
 * @template T
 * @param {() => Promise<T>} write
 */
async function retry(write) {
  for (let attempt = 1, unknown = 0; ; attempt++) {
    try {
      return await write();
    } catch (error) {
      const mayRepeat = error instanceof UnknownOutcomeError ? ++unknown < MAX_UNKNOWN_OUTCOMES : error instanceof ConditionError;
      if (!mayRepeat || attempt === MAX_ATTEMPTS) throw error;
    }
    await sleep(backoff(attempt - 1));
  }
}

/**
 * Passes a result to a callback. Errors are wrapped, because express-session would take the `code` ENOENT for a missing session.
 * @template T
 * @param {string} action
 * @param {Promise<T>} result
 * @param {(error: Error | null, value?: T) => void} [callback]
 */
function report(action, result, callback = (error) => error && console.warn(error)) {
  result.then(
    (value) => nextTick(callback, null, value),
    (cause) => nextTick(callback, new Error(`Could not ${action} the web session. ${cause.message}`, { cause })),
  );
}
