// Holds a lock. The values and their timing are those of the Go client, so that clients in all languages can share a lock.

import { checkOptions } from "./arguments.js";
import { randomId } from "./encoding.js";
import { CartwheelError, ConditionError, LeaseLostError, UnknownOutcomeError } from "./errors.js";
import { sleep, withTimeout } from "./timing.js";

/** @import * as api from "./api.js" */

// Timers stop while the machine is suspended, so the lease looks at the clocks at least this often.
const CLOCK_CHECK_INTERVAL = 1000;
const KEY_CHANGED = "the key has expired, or another client has changed it";

/** @typedef {{monotonic: number, wall: number}} Instant */

/** @returns {Instant} */
function now() {
  return { monotonic: performance.now(), wall: Date.now() };
}

/**
 * The monotonic clock stops while the machine is suspended, and the wall clock can be set back, so the longer time counts.
 * @param {Instant} instant
 */
function timeSince({ monotonic, wall }) {
  return Math.max(performance.now() - monotonic, Date.now() - wall);
}

/** Makes the writes of one holder to the key of a lock. */
export class Claim {
  #bucket;
  /** The server counts the ttl from the attempt that it applies, which is no earlier than this time. */
  #sentAt = { monotonic: 0, wall: 0 };
  /** @type {Instant | undefined} When the first write with an unknown outcome was sent that would replace the version. */
  #unknownSince;
  /** @type {bigint | undefined} The version of the latest write that is known to be applied. */
  version;
  token = 0n;

  /**
   * @param {api.Bucket<unknown>} bucket
   * @param {string} key
   * @param {number} ttl
   * @param {string} [owner] A unique text with which all values of the claim start.
   */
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

  /** The last tenth of the ttl is a margin for differences between clocks, and for the holder to react. */
  get timeLeft() {
    return this.ttl * 0.9 - timeSince(this.#sentAt);
  }

  /**
   * Acquires or renews the lock, and returns false if the key does not belong to the claim. After an unknown outcome, call this
   * method again: if the earlier write was applied, the condition fails, and a read recognizes the value.
   * @param {AbortSignal | undefined} signal
   */
  async write(signal) {
    const { key, ttl, version } = this;
    // A renewal names the version that it replaces, so that a delayed acquisition cannot pass for it.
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
      // A key that has forgotten its older writes reports a false condition with 409.
      const conditionFailed = error instanceof ConditionError || (isUnknown && error.httpStatus === 409);
      if (!conditionFailed) throw error;
    }
    if (!this.#unknownSince) return false;
    const current = await this.#bucket.fetch(key, { signal });
    if (current.value !== value) return false;
    this.#recordWrite(current.version, this.#unknownSince);
    return true;
  }

  /**
   * Deletes the key if it has a value of the claim, and reports whether it had one.
   * @param {AbortSignal} [signal]
   */
  async release(signal) {
    // The loop repeats only if a write with an unknown outcome has replaced the version.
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

  /**
   * @param {bigint | undefined} version
   * @param {Instant} sentAt
   */
  #recordWrite(version, sentAt) {
    if (!version) throw new CartwheelError(`The lock "${this.key}" has no version. Check whether a proxy removes X-Cartwheel-Version.`);
    this.token ||= version;
    this.version = version;
    this.#sentAt = sentAt;
    this.#unknownSince = undefined;
  }
}

/**
 * Renews a claim that holds its lock.
 * @implements {api.Lease}
 */
export class Lease {
  #claim;
  #ended = new AbortController();
  #background;
  #releaseWasSent = false;
  /** @type {unknown} */
  #renewalError;

  /**
   * @param {Claim} claim
   * @param {AbortSignal} clientClosed
   * @param {Promise<void> | undefined} withdrawal The removal of the holder's reservation, which release() waits for.
   */
  constructor(claim, clientClosed, withdrawal) {
    this.#claim = claim;
    this.token = claim.token;
    this.#background = Promise.all([this.#keepRenewing(), this.#watchExpiry(clientClosed), withdrawal]);
  }

  /** The getter checks the clock, because no timer runs while the holder blocks the event loop. */
  get signal() {
    if (this.#claim.timeLeft <= 0) this.#lose("it was not renewed in time");
    return this.#ended.signal;
  }

  get held() {
    return !this.signal.aborted;
  }

  /** @type {api.Lease["release"]} */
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
        // A renewal that hangs must leave time for another one at the next endpoint.
        const renewed = await withTimeout(claim.ttl / 4, this.signal, (signal) => claim.write(signal));
        this.#renewalError = undefined;
        if (!renewed) this.#lose(KEY_CHANGED);
      } catch (error) {
        this.#renewalError = error;
      }
    }
  }

  /** @param {AbortSignal} clientClosed */
  async #watchExpiry(clientClosed) {
    while (this.held) {
      await sleep(Math.min(this.#claim.timeLeft, CLOCK_CHECK_INTERVAL), this.signal, clientClosed);
      if (clientClosed.aborted) this.#lose("the client has been closed");
    }
  }

  /** @param {string} reason A lease that has ended keeps its first reason. */
  #lose(reason) {
    this.#ended.abort(this.#lostError(reason));
  }

  /** @param {string} reason */
  #lostError(reason) {
    const message = `The lease of the lock "${this.#claim.key}" was lost, because ${reason}. Stop the work that the lock protects.`;
    return new LeaseLostError(message, { cause: this.#renewalError });
  }
}
