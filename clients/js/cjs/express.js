// Code generated from src/express.js by "npm run generate". DO NOT EDIT.
"use strict";
const { AsyncLocalStorage } = require("node:async_hooks");
const { createHash } = require("node:crypto");
const { nextTick } = require("node:process");
const session = require("express-session");
const { checkNumber, checkOptions } = require("./arguments.js");
const { ConditionError, UnavailableError, UnknownOutcomeError } = require("./errors.js");
const { SessionEndedError, holdResponse, openResponseOf } = require("./express-response.js");
const { hasNewValues, hasSameFields, isUpToDate, mergeSession } = require("./express-rules.js");
const { backoff, sleep } = require("./timing.js");
const ONE_DAY = 86_400_000;
const MAX_TTL = 36_500 * ONE_DAY; // A node rejects longer lifetimes.
const MAX_ATTEMPTS = 100;
const MAX_UNKNOWN_OUTCOMES = 3;
class CartwheelStore extends session.Store {
  #bucket;
  #ttl;
  #snapshots = new WeakMap();
  #submitted = new WeakMap();
  #writes = new Map();
  #requests = new Set();
  #failedLoad = new AsyncLocalStorage();
  constructor(client, options = {}) {
    super();
    if (typeof client?.bucket !== "function") throw new TypeError("The first argument must be a client from createClient.");
    checkOptions(options, ["bucket", "ttl"]);
    const { bucket = "express-sessions", ttl = ONE_DAY } = options;
    checkNumber("ttl", ttl, 1, Number.MAX_SAFE_INTEGER);
    this.#bucket = client.bucket(bucket, { type: "consistent", consistency: "linearizable" });
    this.#ttl = ttl;
  }
  get(id, callback) {
    report("load", this.#load(id), (error, data) => (error ? this.#failedLoad.run(id, callback, error) : callback(null, data)));
  }
  set(id, data, callback) {
    report("save", holdResponse(Object(data).req, this.#save(id, data), callback), callback);
  }
  touch(id, data, callback) {
    report("extend", this.#extend(id, data), callback);
  }
  destroy(id, callback) {
    const logouts = [...this.#requests].filter((request) => request.sessionID === id && !request.session);
    const followsFailedLoad = callback?.name === "ondestroy" && logouts.length === 0 && this.#failedLoad.getStore() === id;
    const removed = followsFailedLoad ? Promise.resolve() : this.#enqueue(id, () => retry(() => this.#bucket.delete(keyOf(id))));
    report("delete", logouts.reduce((write, request) => holdResponse(request, write, callback), removed), callback);
  }
  all(callback) {
    report("list", this.#forEach(({ value }) => JSON.parse(String(value))), callback);
  }
  length(callback) {
    report("count", this.#forEach(() => null).then(({ length }) => length), callback);
  }
  clear(callback) {
    report("delete", this.#forEach(({ key }) => retry(() => this.#bucket.delete(key))), callback);
  }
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
  async #saveBeforePipe(request) {
    const data = request.session;
    if (!data) return;
    const before = this.#submitted.get(data) ?? this.#snapshots.get(data)?.fields ?? { cookie: {} };
    if (!hasSameFields(before, toFields(data))) await holdResponse(request, this.#save(data.id, data));
  }
  async #forEach(visit) {
    await Promise.allSettled(this.#writes.values()); // Each write reports its own error.
    const results = [];
    for await (const entry of this.#bucket.entries()) results.push(await visit(entry));
    return results;
  }
  async #load(id) {
    await this.#awaitWrites(id);
    const text = await this.#bucket.get(keyOf(id));
    if (text === undefined) return null;
    const [data, fields] = [JSON.parse(text), JSON.parse(text)];
    this.#snapshots.set(data, { id, fields });
    return data;
  }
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
  async #extend(id, data) {
    const after = toFields({ cookie: data.cookie });
    await this.#enqueue(id, () => {
      const cookie = this.#snapshotOf(id, data)?.fields.cookie ?? {};
      return retry(() => this.#update(id, { fields: { cookie } }, after));
    });
  }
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
  async #enqueue(id, write) {
    const done = this.#awaitWrites(id).then(write);
    this.#writes.set(id, done);
    try {
      await done;
    } finally {
      if (this.#writes.get(id) === done) this.#writes.delete(id);
    }
  }
  async #awaitWrites(id) {
    try {
      await this.#writes.get(id);
    } catch (error) {
      if (error instanceof UnavailableError) throw error;
    }
  }
  #snapshotOf(id, data) {
    const snapshot = this.#snapshots.get(data);
    return snapshot?.id === id ? snapshot : undefined;
  }
  #lifetimeOf({ cookie }) {
    return Math.min(cookie.expires ? new Date(cookie.expires).getTime() - Date.now() : this.#ttl, MAX_TTL);
  }
}
function keyOf(id) {
  return createHash("sha256").update(id).digest("hex");
}
function toFields(data) {
  return { cookie: {}, ...JSON.parse(JSON.stringify(data)) };
}
function markFields(data) {
  const markOf = (/** @type {string} */ name) => Object.getOwnPropertyDescriptor(data, name)?.get;
  for (const [name, value] of Object.entries(data)) {
    const set = (/** @type {unknown} */ next) => Object.defineProperty(data, name, { value: next, writable: true });
    if (!markOf(name)) Reflect.defineProperty(data, name, { get: () => value, set });
  }
  return Object.fromEntries(Object.keys(data).map((name) => [name, markOf(name)]));
}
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
function report(action, result, callback = (error) => error && console.warn(error)) {
  result.then(
    (value) => nextTick(callback, null, value),
    (cause) => nextTick(callback, new Error(`Could not ${action} the web session. ${cause.message}`, { cause })),
  );
}
module.exports = { CartwheelStore };
