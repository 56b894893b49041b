// Makes the lists of the PreviousRelease, 0.14.0, look like those of this release. Such a node warns where a later node fails
// or reports gaps, and only its queries have the parameter "partial".

import { RequestError, UnavailableError } from "./errors.js";

/** @import * as api from "./api.js" */
/** @import { Call } from "./call.js" */
/** @import { Document } from "./internal.js" */

const GAP_WARNING = /can miss writes and deletes|may not reflect writes that relied on fallback nodes/;

/** @param {unknown} error */
export function refusesPartial(error) {
  return error instanceof RequestError && error.message.includes('"partial" is not a parameter');
}

/**
 * Returns the gaps of a finished call. Unless the list is partial, it throws instead.
 * @param {Call} call
 * @param {Document} document
 * @param {boolean} isPartial
 * @returns {api.Gap[]}
 */
export function gapsOf(call, { gaps = [], warning = call.result.warning ?? "" }, isPartial) {
  if (!GAP_WARNING.test(warning)) return gaps;
  if (isPartial) return [{ partition: -1, reason: warning }, ...gaps];
  throw new UnavailableError(`Could not ${call.action}. ${warning}`, { code: "may_miss_writes" });
}
