// The warning for a delete or a removal whose own read may have missed a value.

/** @import { Result } from "./internal.js" */
/** @import { RemoteBucket } from "./remote.js" */

const COUNTS = /\bprimaries=(\d+) fallbacks=(\d+)\b.* n=(\d+)/;
const EVENTUAL = /\bconsistency=eventual\b/;

/**
 * Warns if a read has counted fallback nodes and no majority of the owners. The node cannot give
 * this warning, because it does not know the purpose of the read.
 * @param {RemoteBucket} remote
 * @param {string} key
 * @param {Result} read
 */
export function warnIfValuesMaySurvive(remote, key, { receipt = "" }) {
  const counts = COUNTS.exec(receipt);
  if (!counts || EVENTUAL.test(receipt)) return;

  const [primaries, fallbacks, owners] = counts.slice(1).map(Number);
  const hasOwnerMajority = primaries > owners / 2;
  if (fallbacks === 0 || hasOwnerMajority) return;

  remote.cluster.warn(
    `Only ${primaries} of ${owners} owners of ${remote.name}/${key} replied to the read before a delete or removal, ` +
      "so a value may survive. Repeat the call when all owners are up, unless the key has been written again. " +
      "Do not reuse a request id.",
  );
}
