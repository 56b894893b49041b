// Code generated from src/stale-reads.js by "npm run generate". DO NOT EDIT.
"use strict";
const { UnavailableError } = require("./errors.js");
const MISSED_R = /returned 503: R-value unsatisfied: [1-9]/;
function missedDefaultQuorum(error, { r = "default", consistency = "default" }) {
  const hasDefaultQuorum = r === "default" && consistency === "default";
  return hasDefaultQuorum && error instanceof UnavailableError && MISSED_R.test(error.message);
}
function toleratesStaleReads(properties, params) {
  const keepsSiblings = properties.allow_mult === true && !properties.last_write_wins && !properties.consistent;
  const showsSiblings = [properties, params].every(({ resolve = "siblings" }) => resolve === "siblings");
  return properties.r === "quorum" && keepsSiblings && showsSiblings;
}
module.exports = { missedDefaultQuorum, toleratesStaleReads };
