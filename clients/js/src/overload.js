// The rules for a call that an overloaded node has refused. This module does no I/O.

/** @import { Endpoint } from "./health.js" */
/** @import { Result } from "./internal.js" */

const MIN_RETRY_AFTER = 1000; // This also stands in for the Retry-After that a line of a batch lacks.
const PAUSE_PER_REFUSAL = 50;
const PAUSES_PER_TIMEOUT = 4;

/**
 * @param {Result} result
 * @returns {boolean}
 */
export function isOverloaded({ status, code }) {
  return status === 503 && code === "overloaded";
}

/** The refusals that one call has received. Their cause may be one key, so they delay no call that has not been refused. */
export class Refusals {
  count = 0;
  #retryAfter = 0;

  /**
   * Counts a refusal, and marks its endpoint as busy.
   * @param {Endpoint} endpoint
   * @param {Result} refusal
   * @param {number} now
   */
  add(endpoint, { retryAfter = 0 }, now) {
    this.count++;
    this.#retryAfter = Math.max(retryAfter, MIN_RETRY_AFTER);
    endpoint.busyUntil = now + this.#retryAfter;
  }

  /**
   * Returns the wait before the next attempt.
   * @param {boolean} isBusy Describes the endpoint of that attempt.
   * @param {number} timeout
   * @param {number} random A number in [0, 1).
   * @returns {number}
   */
  pause(isBusy, timeout, random) {
    if (this.count === 0) return 0;

    const pause = isBusy ? this.#retryAfter : (this.count - 1) * PAUSE_PER_REFUSAL;
    return Math.min(pause, this.#retryAfter, timeout / PAUSES_PER_TIMEOUT) * (1 + random / 2);
  }
}
