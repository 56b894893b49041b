// The rules by which an update continues with a read of one replica. This module does no I/O.

import { UnavailableError } from "./errors.js";

/** @import { Params } from "./internal.js" */

// This is Riak's message. The error code is the same for every kind of quorum.
const MISSED_R = /returned 503: R-value unsatisfied: [1-9]/;

/**
 * Reports whether a read has reached some replicas but fewer than R, and the caller has left R to the bucket.
 * @param {unknown} error
 * @param {Params} params
 * @returns {error is UnavailableError}
 */
export function missedDefaultQuorum(error, { r = "default", consistency = "default" }) {
  const hasDefaultQuorum = r === "default" && consistency === "default";
  return hasDefaultQuorum && error instanceof UnavailableError && MISSED_R.test(error.message);
}

/**
 * Reports whether a bucket has the default read quorum, and shows the values that a write has missed as siblings.
 * @param {Record<string, unknown>} properties
 * @param {Params} params
 * @returns {boolean}
 */
export function toleratesStaleReads(properties, params) {
  const keepsSiblings = properties.allow_mult === true && !properties.last_write_wins && !properties.consistent;
  const showsSiblings = [properties, params].every(({ resolve = "siblings" }) => resolve === "siblings");
  return properties.r === "quorum" && keepsSiblings && showsSiblings;
}
