// Waits for a lock.

import { checkName, checkNumber } from "./arguments.js";
import { Bucket } from "./bucket.js";
import { toHex, toUtf8 } from "./encoding.js";
import { CartwheelError, LockedError, UnavailableError, UnknownOutcomeError } from "./errors.js";
import { Claim, Lease } from "./lease.js";
import { MAX_DELAY, backoff, sleep, withTimeout } from "./timing.js";

/** @import * as api from "./api.js" */
/** @import { Cluster } from "./cluster.js" */
/** @import { RemoteBucket } from "./remote.js" */

const MIN_TTL = 100;
const MAX_FAILURES = 4;
const RESERVATION_TTL = 5000;
const OPTIONAL_REQUEST_TIMEOUT = 1000;

/**
 * @param {RemoteBucket} remote
 * @param {string} key
 * @param {api.LockOptions} options
 */
export async function acquireLock(remote, key, { ttl = 30_000, wait = Infinity, signal }) {
  checkName("key", key);
  checkNumber("ttl", ttl, MIN_TTL, MAX_DELAY);
  checkNumber("wait", wait, 0);
  const { cluster } = remote;
  const bucket = new Bucket(remote);
  const deadline = performance.now() + wait;
  let claim = new Claim(bucket, key, ttl);
  // A page that is not a secure context has no SHA-256, so it waits without a reservation.
  const reservation = crypto.subtle ? new Reservation(cluster, bucket, await reservationKey(key), claim.owner) : undefined;
  try {
    for (let round = 0; ; round++) {
      cluster.throwIfAborted(signal);
      const mustYield = await reservation?.hasOlderWaiter(signal);
      // A claim that may hold the lock must find out, or it would block all waiters.
      if ((!mustYield || claim.mayHold) && (await tryClaim(claim, signal))) {
        return new Lease(claim, cluster.closed, reservation?.withdraw());
      }
      if (claim.version) claim = new Claim(bucket, key, ttl); // The lock was acquired, but has expired already.
      const waitLeft = deadline - performance.now();
      if (waitLeft <= 0) throw new LockedError(`Another client holds the lock ${remote.name}/${key}. Try again later, or wait longer.`);
      if (!mustYield) await reservation?.write(signal);
      // The oldest waiter polls faster, because all others wait for it.
      await sleep(Math.min(backoff(mustYield ? round : Math.min(round, 2)), waitLeft), signal);
    }
  } catch (error) {
    if (claim.mayHold) await tryBriefly(cluster, `release the lock "${key}"`, (limit) => claim.release(limit));
    await reservation?.withdraw();
    cluster.throwIfAborted(signal);
    throw error;
  }
}

/**
 * Reports whether the claim has acquired the lock, with enough time left to renew it.
 * @param {Claim} claim
 * @param {AbortSignal | undefined} signal
 */
async function tryClaim(claim, signal) {
  for (let attempt = 1; ; attempt++) {
    try {
      if (!(await claim.write(signal))) return false;
      // After a slow write, only a renewal proves that the lease has not run out.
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

/**
 * Runs a request whose failure can only delay a waiter, and reports that failure as a warning.
 * @template T
 * @param {Cluster} cluster
 * @param {string} action
 * @param {(signal: AbortSignal) => Promise<T>} request
 * @param {AbortSignal} [signal] Ends the request without a warning.
 */
async function tryBriefly(cluster, action, request, signal) {
  try {
    return await withTimeout(OPTIONAL_REQUEST_TIMEOUT, signal, request);
  } catch (error) {
    if (!signal?.aborted) cluster.warn(`Could not ${action}, so a waiting client may be delayed. ${error}`);
    return undefined;
  }
}

/** @param {string} lockKey */
async function reservationKey(lockKey) {
  const hash = await crypto.subtle.digest("SHA-256", toUtf8(lockKey));
  return `cartwheel:lock-waiter:${toHex(new Uint8Array(hash, 0, 16))}`;
}

/** The client that has waited longest keeps its ticket in a second key, and the other clients leave the lock to that client. */
class Reservation {
  #cluster;
  #bucket;
  #key;
  #ticket;
  #wasWritten = false;
  #rewriteAt = 0;

  /**
   * @param {Cluster} cluster
   * @param {api.Bucket<unknown>} bucket
   * @param {string} key
   * @param {string} owner
   */
  constructor(cluster, bucket, key, owner) {
    this.#cluster = cluster;
    this.#bucket = bucket;
    this.#key = key;
    // All clients write the time with six decimal places, so that an older ticket is a smaller string.
    this.#ticket = `${new Date().toISOString().replace("Z", "000Z")} ${owner}`;
  }

  /** @param {AbortSignal | undefined} signal */
  async hasOlderWaiter(signal) {
    const read = (/** @type {AbortSignal} */ limit) => this.#bucket.get(this.#key, { signal: limit });
    const ticket = await tryBriefly(this.#cluster, "read a lock's reservation", read, signal);
    if (ticket !== this.#ticket) this.#rewriteAt = 0;
    return typeof ticket === "string" && ticket < this.#ticket;
  }

  /**
   * The write has no condition. If it replaces an older ticket, the owner of that ticket restores it at its next poll.
   * @param {AbortSignal | undefined} signal
   */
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
