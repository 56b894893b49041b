// Code generated from src/lock.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkName, checkNumber } = require("./arguments.js");
const { Bucket } = require("./bucket.js");
const { toHex, toUtf8 } = require("./encoding.js");
const { CartwheelError, LockedError, UnavailableError, UnknownOutcomeError } = require("./errors.js");
const { Claim, Lease } = require("./lease.js");
const { MAX_DELAY, backoff, sleep, withTimeout } = require("./timing.js");
const MIN_TTL = 100;
const MAX_FAILURES = 4;
const RESERVATION_TTL = 5000;
const OPTIONAL_REQUEST_TIMEOUT = 1000;
async function acquireLock(remote, key, { ttl = 30_000, wait = Infinity, signal }) {
  checkName("key", key);
  checkNumber("ttl", ttl, MIN_TTL, MAX_DELAY);
  checkNumber("wait", wait, 0);
  const { cluster } = remote;
  const bucket = new Bucket(remote);
  const deadline = performance.now() + wait;
  let claim = new Claim(bucket, key, ttl);
  const reservation = crypto.subtle ? new Reservation(cluster, bucket, await reservationKey(key), claim.owner) : undefined;
  try {
    for (let round = 0; ; round++) {
      cluster.throwIfAborted(signal);
      const mustYield = await reservation?.hasOlderWaiter(signal);
      if ((!mustYield || claim.mayHold) && (await tryClaim(claim, signal))) {
        return new Lease(claim, cluster.closed, reservation?.withdraw());
      }
      if (claim.version) claim = new Claim(bucket, key, ttl); // The lock was acquired, but has expired already.
      const waitLeft = deadline - performance.now();
      if (waitLeft <= 0) throw new LockedError(`Another client holds the lock ${remote.name}/${key}. Try again later, or wait longer.`);
      if (!mustYield) await reservation?.write(signal);
      await sleep(Math.min(backoff(mustYield ? round : Math.min(round, 2)), waitLeft), signal);
    }
  } catch (error) {
    if (claim.mayHold) await tryBriefly(cluster, `release the lock "${key}"`, (limit) => claim.release(limit));
    await reservation?.withdraw();
    cluster.throwIfAborted(signal);
    throw error;
  }
}
async function tryClaim(claim, signal) {
  for (let attempt = 1; ; attempt++) {
    try {
      if (!(await claim.write(signal))) return false;
      if (claim.timeToRenewal <= 0 && !(await claim.write(signal))) return false;
      if (claim.timeLeft > 0) return true;
      throw new CartwheelError(`Writing the lock "${claim.key}" takes longer than its ttl of ${claim.ttl} ms. Use a longer ttl.`);
    } catch (cause) {
      if (!(cause instanceof UnavailableError || cause instanceof UnknownOutcomeError)) throw cause;
      if (attempt === MAX_FAILURES) {
        const message = `Could not acquire the lock "${claim.key}". Try again later. A failed write may block the lock for one ttl.`;
        throw new UnavailableError(message, { cause, httpStatus: cause.httpStatus });
      }
    }
    await sleep(backoff(attempt), signal);
  }
}
async function tryBriefly(cluster, action, request, signal) {
  try {
    return await withTimeout(OPTIONAL_REQUEST_TIMEOUT, signal, request);
  } catch (error) {
    if (!signal?.aborted) cluster.warn(`Could not ${action}, so a waiting client may be delayed. ${error}`);
    return undefined;
  }
}
async function reservationKey(lockKey) {
  const hash = await crypto.subtle.digest("SHA-256", toUtf8(lockKey));
  return `cartwheel:lock-waiter:${toHex(new Uint8Array(hash, 0, 16))}`;
}
class Reservation {
  #cluster;
  #bucket;
  #key;
  #ticket;
  #wasWritten = false;
  #rewriteAt = 0;
  constructor(cluster, bucket, key, owner) {
    this.#cluster = cluster;
    this.#bucket = bucket;
    this.#key = key;
    this.#ticket = `${new Date().toISOString().replace("Z", "000Z")} ${owner}`;
  }
  async hasOlderWaiter(signal) {
    const read = (/** @type {AbortSignal} */ limit) => this.#bucket.get(this.#key, { signal: limit });
    const ticket = await tryBriefly(this.#cluster, "read a lock's reservation", read, signal);
    if (ticket !== this.#ticket) this.#rewriteAt = 0;
    return typeof ticket === "string" && ticket < this.#ticket;
  }
  async write(signal) {
    if (performance.now() < this.#rewriteAt) return;
    this.#rewriteAt = performance.now() + RESERVATION_TTL / 2;
    this.#wasWritten = true;
    const put = (/** @type {AbortSignal} */ limit) => this.#bucket.put(this.#key, this.#ticket, { ttl: RESERVATION_TTL, signal: limit });
    await tryBriefly(this.#cluster, "reserve a lock", put, signal);
  }
  async withdraw() {
    if (!this.#wasWritten) return;
    const claim = new Claim(this.#bucket, this.#key, RESERVATION_TTL, this.#ticket);
    await tryBriefly(this.#cluster, "delete a lock's reservation", (signal) => claim.release(signal));
  }
}
module.exports = { acquireLock };
