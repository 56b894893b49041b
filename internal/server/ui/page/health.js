// The health of the cluster. The node assesses it (package health). The console adds what the node cannot report: that
// the node itself does not respond, and how many partitions have lost their quorum.

import { h } from "./dom.js";
import { formatDuration, formatSubject, plural } from "./format.js";
import { isUp, state } from "./state.js";

/**
 * @typedef {{text: string, advice?: string}} Reason A problem, and what the operator should do about it.
 * @typedef {{level: "good" | "busy" | "warn" | "bad", short: string, title: string, reasons: Reason[]}} Health
 */

/**
 * Groups the partitions by availability. Entry k of the result lists the partitions that have k replicas up.
 * @type {(ring: Scope) => number[][]}
 */
export function partitionsByReplicasUp(ring) {
  const levels = Array.from({ length: ring.n + 1 }, () => []);
  const alive = ring.members.map(isUp);
  ring.owners.forEach((owners, partition) => levels[owners.filter((m) => alive[m]).length].push(partition));
  return levels;
}

/** @typedef {import("./ring-diagram.js").Ring & {zone?: string}} Scope The owners among which a request needs its quorum. */

/** @returns {Scope[]} The whole ring, or the part of each zone that has replicas if N counts per zone. */
export function quorumScopes() {
  const { ring, cluster } = state;
  if (!cluster.per_zone) return [ring];
  const zones = ring.members.map((name) => cluster.members.find((m) => m.name === name)?.zone);
  const scopes = [...new Set(zones)].sort().map((zone) => {
    const owners = ring.owners.map((all) => all.filter((m) => zones[m] === zone));
    return { ...ring, zone, owners, n: owners[0].length };
  });
  // The members' zones do not match the ring while a member moves to another zone.
  return scopes.every(({ owners, n }) => owners.every((list) => list.length === n)) ? scopes.filter(({ n }) => n > 0) : [ring];
}

/** @type {(scope: Scope) => string[]} A sentence if some partitions have no quorum. */
function describeOutage(scope) {
  const levels = partitionsByReplicasUp(scope), quorum = Math.floor(scope.n / 2) + 1, withoutQuorum = levels.slice(0, quorum).flat().length;
  const affected = (n) => `${scope.zone ? `In zone ${scope.zone}, ` : ""}${n} of ${scope.owners.length} partitions ${n === 1 ? "has" : "have"}`;
  if (levels[0].length) return [`${affected(levels[0].length)} no replica ${scope.zone ? "that this node can reach" : "up, so the keys stored there cannot be read"}.`];
  return withoutQuorum ? [`${affected(withoutQuorum)} fewer than ${quorum} replicas up, so requests that need a strict quorum fail for the keys stored there.`] : [];
}

/** @type {(text: string) => string} Adds a capital letter and a full stop, but never capitalises a member's name. */
function toSentence(text) {
  if (!text) return "";
  const startsWithName = state.cluster.members.some(({ name }) => name === /^[^\s',:]*/.exec(text)[0]);
  return (startsWithName ? text : text[0].toUpperCase() + text.slice(1)) + (/[.!?]$/.test(text) ? "" : ".");
}

/** For each kind of finding that concerns particular nodes, the words that follow "n1 is". */
const NODE_PROBLEMS = {
  not_ready: "not ready", away: "down", silent: "unresponsive", fenced: "read-only", disk: "low on disk space",
  unsure: "recovering", behind: "catching up on missed writes", strays: "moving misplaced records",
};

/** Headlines for the other kinds of findings. */
const CLUSTER_PROBLEMS = {
  data_loss: "data loss was reported", link: "some nodes cannot reach each other", clock: "the nodes' clocks differ",
  paused: "rebalancing and repair are paused", changing: "a membership change is in progress", comparing: "anti-entropy is verifying replicas",
  certificate: "a certificate needs attention", settings: "a node rejected its new settings", defaults: "the nodes have different defaults",
  tokens: "a tokens file needs attention", audit: "an audit log cannot be written",
};

/** @type {(finding: {what: string, do: string}) => Reason} Describes a finding of GET /cluster. */
export const reasonOf = (finding) => ({ text: toSentence(finding.what.replace(/ \(since [^)]*\)/, "")), advice: toSentence(finding.do) });

/** @returns {Health} */
export function assessHealth() {
  const { cluster, ring, disconnectedSince } = state;
  if (disconnectedSince) {
    return { level: "bad", short: "Disconnected", title: "The console cannot reach its node", reasons: [{
      text: `Requests have been failing for ${formatDuration((Date.now() - disconnectedSince) / 1000)}, so the figures on this page are out of date.`,
      advice: "Open the console on another node, or restart this node." }] };
  }
  if (!cluster) return { level: "busy", short: "Connecting", title: "Connecting to the node", reasons: [] };
  const { state: status, findings } = cluster.verdict, [first] = findings;
  if (!first) {
    const nodes = cluster.members.length === 1 ? "The only node is up" : `All ${cluster.members.length} nodes are up`;
    const replicas = cluster.per_zone ? `all of its replicas (N=${cluster.n} per zone)` : plural(Math.min(cluster.n, cluster.members.length), "replica");
    return { level: "good", short: "Healthy", title: "The cluster is healthy", reasons: [{
      text: `${nodes}, each of the ${cluster.partitions} partitions has ${replicas} available, and nothing needs repair.` }] };
  }
  const reasons = findings.map(reasonOf);
  const outages = ring ? quorumScopes().flatMap(describeOutage) : [];
  reasons.push(...outages.map((text) => ({ text })));
  if (!outages.length && first.kind === "away") reasons.push({ text: `Every partition still has a quorum of its replicas up${cluster.per_zone ? " in every zone" : ""}.` });
  const short = status === "mending" ? "Repairing" : "Degraded";
  const level = status === "mending" ? "busy" : outages.length || first.kind === "data_loss" ? "bad" : "warn";
  return { level, short, title: `${short}: ${headline(findings)}`, reasons };
}

/**
 * @param {{kind: string, member?: string, what: string}[]} findings The most serious finding comes first.
 * @returns {string}
 */
function headline(findings) {
  const [{ kind, what }] = findings;
  const names = [...new Set(findings.filter((f) => f.kind === kind && f.member).map((f) => f.member))];
  if (names.length && NODE_PROBLEMS[kind]) return `${formatSubject(names)} ${NODE_PROBLEMS[kind]}`;
  return CLUSTER_PROBLEMS[kind] || what;
}

/** @type {(reason: Reason) => HTMLElement} */
export const reasonLine = ({ text, advice }) => h("p", text, advice && [" ", h("strong", advice)]);

/** @type {(health: Health) => HTMLElement} */
export const healthBanner = (health) => h("section.health", { class: health.level },
  h("h1", h("i.mark"), health.title), health.reasons.map(reasonLine));
