// The rules by which an update continues with a read of one replica. This module does no I/O.

import { UnavailableError } from "./errors.js";

/** @import { Params, Result } from "./internal.js" */

// This is Riak's message. The error code is the same for every kind of quorum.
const MISSED_R = /returned 503: R-value unsatisfied: [1-9]/;
const COUNTS = /\breplicas=(\d+) primaries=(\d+)\b.* n=(\d+)/;

/**
 * Reports whether a read has reached some replicas but fewer than R, and the caller has left R to the bucket.
 * @param {unknown} error
 * @param {Params} params
 * @returns {error is UnavailableError}
 */
export function missedDefaultQuorum(error, { r = "default", consistency }) {
  const hasDefaultQuorum = r === "default" && consistency === undefined;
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

/**
 * Reports whether the replicas that have replied to a failed read are enough for the quorums of a write.
 * Otherwise the write would fail too, and turn an error that allows a retry into an unknown outcome.
 * @param {Result} read
 * @param {Record<string, unknown>} properties
 * @param {Params} params The parameters of the write.
 * @returns {boolean}
 */
export function couldWrite({ receipt = "" }, properties, params) {
  const counts = COUNTS.exec(receipt);
  if (!counts) return false;
  const [replicas, primaries, owners] = counts.slice(1).map(Number);

  const defaults = { ...properties };
  if (defaults.dw === "quorum") delete defaults.dw; // A bucket also shows this value if its DW follows W.

  return Object.entries({ w: replicas, dw: replicas, pw: primaries }).every(([name, count]) => {
    const requested = params[name] ?? "default";
    const level = requested === "default" ? defaults[name] : requested;
    return count >= fewestReplicas(level, owners);
  });
}

/**
 * Returns a lower bound for the replicas that a quorum needs.
 * @param {unknown} level
 * @param {number} owners
 * @returns {number}
 */
function fewestReplicas(level, owners) {
  if (level === "one") return 1;
  if (level === "quorum" || level === "each_quorum") return Math.floor(owners / 2) + 1;
  if (level === "all") return owners;
  return Number(level) || 0;
}
