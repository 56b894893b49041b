// Code generated from src/express.js by "npm run generate". DO NOT EDIT.
"use strict";
const { createHash } = require("node:crypto");
const { nextTick } = require("node:process");
const session = require("express-session");
const { checkNumber, checkOptions } = require("./arguments.js");
const { ConditionError, UnavailableError, UnknownOutcomeError } = require("./errors.js");
const { hasNewValues, isUpToDate, mergeKeepingRemovals, mergeSession } = require("./express-rules.js");
const { backoff, sleep } = require("./timing.js");
const ONE_DAY = 86_400_000;
const MAX_TTL = 36_500 * ONE_DAY; // A node rejects longer lifetimes.
const MAX_ATTEMPTS = 100;
const MAX_UNKNOWN_OUTCOMES = 3;
class LogoutError extends Error {}
class CartwheelStore extends session.Store {
  #bucket;
  #ttl;
  #loginFields;
  #removalWins;
  #hasWarned = false;
  #snapshots = new WeakMap();
  #writes = new Map();
  constructor(client, options = {}) {
    super();
    if (typeof client?.bucket !== "function") throw new TypeError("The first argument must be a client from createClient.");
    checkOptions(options, ["bucket", "ttl", "loginFields", "removalWins"]);
    const { bucket = "express-sessions", ttl = ONE_DAY, loginFields, removalWins = false } = options;
    if (loginFields !== undefined && !Array.isArray(loginFields)) throw new TypeError("loginFields must be an array of names.");
    if (typeof removalWins !== "boolean") throw new TypeError("removalWins must be true or false.");
    if (removalWins && loginFields) throw new TypeError("Set either loginFields or removalWins, which protects every field.");
    checkNumber("ttl", ttl, 1, Number.MAX_SAFE_INTEGER);
    this.#bucket = client.bucket(bucket, { type: "consistent", consistency: "linearizable" });
    this.#ttl = ttl;
    this.#loginFields = loginFields;
    this.#removalWins = removalWins;
  }
  get(id, callback) {
    report("load", this.#load(id), callback);
  }
  set(id, data, callback) {
    const response = Object(data).req?.res;
    const wasSent = response?.headersSent;
    const saved = this.#save(id, data).catch((error) => {
      const isAutomatic = (!wasSent || callback?.name === "onsave") && response?.headersSent && !response.writableEnded;
      if (isAutomatic && error.httpStatus === 413) response.destroy();
      if (!isAutomatic || !(error instanceof LogoutError)) throw error;
      console.warn(`Could not save the web session. ${error.message}`);
    });
    report("save", saved, callback);
  }
  touch(id, data, callback) {
    report("extend", this.#extend(id, data), callback);
  }
  destroy(id, callback) {
    const remove = () => retry(() => this.#bucket.delete(keyOf(id)));
    report("delete", this.#enqueue(id, remove), callback);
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
    return created;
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
    this.#snapshots.set(data, { id, fields, loaded: fields });
    return data;
  }
  async #save(id, data) {
    const fields = toFields(data);
    const marks = this.#removalWins ? {} : markFields(data);
    await this.#enqueue(id, async () => {
      const before = this.#snapshotOf(id, data) ?? { id, fields: await retry(() => this.#create(id, fields)) };
      this.#snapshots.set(data, before); // Even if the update fails, the session must not be created again.
      const assigned = Object.keys(marks).filter((name) => before.marks && before.marks[name] !== marks[name]);
      const refused = await retry(() => this.#update(id, { ...before, assigned }, fields));
      const pending = (/** @type {object | undefined} */ old) => Object.fromEntries(refused.map((name) => [name, Object(old)[name]]));
      const saved = { fields: { ...fields, ...pending(before.fields) }, marks: { ...marks, ...pending(before.marks) } };
      this.#snapshots.set(data, { ...before, ...saved });
      if (refused.length > 0) throw new LogoutError("Another request has changed a field, which may be a logout. See the option loginFields.");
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
      if (this.#removalWins) return [];
      if (hasNewValues(before, after) && this.#lifetimeOf(after) > 0) throw new LogoutError("The session has expired or was destroyed.");
      return [];
    }
    const stored = JSON.parse(value);
    const { merged, refused, restored } = this.#removalWins
      ? mergeKeepingRemovals(before.fields, after, stored)
      : mergeSession(before, after, stored, this.#loginFields);
    if (restored.length > 0) this.#warnOfRestoredField(restored[0]);
    const ttl = this.#lifetimeOf(merged);
    if (ttl <= 0) {
      await this.#bucket.delete(key, { ifVersion: version });
    } else if (!isUpToDate(stored, (expires?.getTime() ?? Infinity) - Date.now(), merged, ttl)) {
      await this.#bucket.put(key, JSON.stringify(merged), { ifVersion: version, ttl });
    }
    return refused;
  }
  #warnOfRestoredField(name) {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    console.warn(
      `A save is restoring the web session's field ${JSON.stringify(name)}, which another request has cleared. This could undo a logout. ` +
        "List the login's fields in CartwheelStore's option loginFields, or set removalWins. " +
        "Both need a logout that removes the field instead of setting it to false. This warning appears only once.",
    );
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
