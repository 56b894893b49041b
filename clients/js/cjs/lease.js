// Code generated from src/lease.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkOptions } = require("./arguments.js");
const { randomId } = require("./encoding.js");
const { CartwheelError, ConditionError, LeaseLostError, UnknownOutcomeError } = require("./errors.js");
const { sleep, withTimeout } = require("./timing.js");
const CLOCK_CHECK_INTERVAL = 1000;
const KEY_CHANGED = "the key has expired, or another client has changed it";
function now() {
  return { monotonic: performance.now(), wall: Date.now() };
}
function timeSince({ monotonic, wall }) {
  return Math.max(performance.now() - monotonic, Date.now() - wall);
}
class Claim {
  #bucket;
  #sentAt = { monotonic: 0, wall: 0 };
  #unknownSince;
  version;
  token = 0n;
  constructor(bucket, key, ttl, owner = `${randomId()} client=javascript`) {
    this.#bucket = bucket;
    this.key = key;
    this.ttl = ttl;
    this.owner = owner;
  }
  get mayHold() {
    return this.version !== undefined || this.#unknownSince !== undefined;
  }
  get timeToRenewal() {
    return this.ttl / 3 - timeSince(this.#sentAt);
  }
  get timeLeft() {
    return this.ttl * 0.9 - timeSince(this.#sentAt);
  }
  async write(signal) {
    const { key, ttl, version } = this;
    const value = version ? `${this.owner} renews ${version}` : this.owner;
    const condition = version ? { ifVersion: version } : { ifAbsent: true };
    const sentAt = now();
    try {
      const written = await this.#bucket.put(key, value, { ...condition, ttl, signal });
      this.#recordWrite(written.version, sentAt);
      return true;
    } catch (error) {
      const isUnknown = error instanceof UnknownOutcomeError;
      if (isUnknown) this.#unknownSince ??= sentAt;
      const conditionFailed = error instanceof ConditionError || (isUnknown && error.httpStatus === 409);
      if (!conditionFailed) throw error;
    }
    if (!this.#unknownSince) return false;
    const current = await this.#bucket.fetch(key, { signal });
    if (current.value !== value) return false;
    this.#recordWrite(current.version, this.#unknownSince);
    return true;
  }
  async release(signal) {
    for (let version = this.version; ; ) {
      try {
        if (version) return await this.#bucket.delete(this.key, { ifVersion: version, signal });
      } catch (error) {
        if (!(error instanceof ConditionError)) throw error;
      }
      const current = await this.#bucket.fetch(this.key, { signal });
      if (current.version === version || !String(current.value).startsWith(this.owner)) return false;
      version = current.version;
    }
  }
  #recordWrite(version, sentAt) {
    if (!version) throw new CartwheelError(`The lock "${this.key}" has no version. Check whether a proxy removes X-Cartwheel-Version.`);
    this.token ||= version;
    this.version = version;
    this.#sentAt = sentAt;
    this.#unknownSince = undefined;
  }
}
class Lease {
  #claim;
  #ended = new AbortController();
  #background;
  #releaseWasSent = false;
  #renewalError;
  constructor(claim, clientClosed, withdrawal) {
    this.#claim = claim;
    this.token = claim.token;
    this.#background = Promise.all([this.#keepRenewing(), this.#watchExpiry(clientClosed), withdrawal]);
  }
  get signal() {
    if (this.#claim.timeLeft <= 0) this.#lose("it was not renewed in time");
    return this.#ended.signal;
  }
  get held() {
    return !this.signal.aborted;
  }
  async release(options = {}) {
    checkOptions(options, ["signal"]);
    const { reason } = this.signal;
    const loss = reason instanceof LeaseLostError ? reason : undefined;
    this.#ended.abort(new CartwheelError(`The lock "${this.#claim.key}" has been released.`));
    await this.#background;
    const isRepeated = this.#releaseWasSent;
    this.#releaseWasSent = true;
    const wasFound = await this.#claim.release(options.signal).catch((error) => {
      throw loss ?? error;
    });
    if (loss) throw loss;
    if (!wasFound && !isRepeated) throw this.#lostError(KEY_CHANGED);
  }
  async #keepRenewing() {
    const claim = this.#claim;
    const retryDelay = Math.min(claim.ttl / 20, 1000);
    for (;;) {
      await sleep(Math.max(claim.timeToRenewal, retryDelay), this.signal);
      if (!this.held) return;
      try {
        const renewed = await withTimeout(claim.ttl / 4, this.signal, (signal) => claim.write(signal));
        this.#renewalError = undefined;
        if (!renewed) this.#lose(KEY_CHANGED);
      } catch (error) {
        this.#renewalError = error;
      }
    }
  }
  async #watchExpiry(clientClosed) {
    while (this.held) {
      await sleep(Math.min(this.#claim.timeLeft, CLOCK_CHECK_INTERVAL), this.signal, clientClosed);
      if (clientClosed.aborted) this.#lose("the client has been closed");
    }
  }
  #lose(reason) {
    this.#ended.abort(this.#lostError(reason));
  }
  #lostError(reason) {
    const message = `The lease of the lock "${this.#claim.key}" was lost, because ${reason}. Stop the work that the lock protects.`;
    return new LeaseLostError(message, { cause: this.#renewalError });
  }
}
module.exports = { Claim, Lease };
