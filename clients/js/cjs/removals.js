// Code generated from src/removals.js by "npm run generate". DO NOT EDIT.
"use strict";
const COUNTS = /\bprimaries=(\d+) fallbacks=(\d+)\b.* n=(\d+)/;
const EVENTUAL = /\bconsistency=eventual\b/;
function warnIfValuesMaySurvive(remote, key, { receipt = "" }) {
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
module.exports = { warnIfValuesMaySurvive };
