// Code generated from src/stale-reads.js by "npm run generate". DO NOT EDIT.
"use strict";
const { UnavailableError } = require("./errors.js");
const MISSED_R = /returned 503: R-value unsatisfied: [1-9]/;
const COUNTS = /\breplicas=(\d+) primaries=(\d+)\b.* n=(\d+)/;
function missedDefaultQuorum(error, { r = "default", consistency }) {
  const hasDefaultQuorum = r === "default" && consistency === undefined;
  return hasDefaultQuorum && error instanceof UnavailableError && MISSED_R.test(error.message);
}
function toleratesStaleReads(properties, params) {
  const keepsSiblings = properties.allow_mult === true && !properties.last_write_wins && !properties.consistent;
  const showsSiblings = [properties, params].every(({ resolve = "siblings" }) => resolve === "siblings");
  return properties.r === "quorum" && keepsSiblings && showsSiblings;
}
function couldWrite({ receipt = "" }, properties, params) {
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
function fewestReplicas(level, owners) {
  if (level === "one") return 1;
  if (level === "quorum" || level === "each_quorum") return Math.floor(owners / 2) + 1;
  if (level === "all") return owners;
  return Number(level) || 0;
}
module.exports = { missedDefaultQuorum, toleratesStaleReads, couldWrite };
