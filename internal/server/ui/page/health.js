// The health of the cluster. The node assesses it (package health). The console adds what the node cannot report: that
// the node itself does not respond, and how many partitions have lost their quorum.

import { h } from "./dom.js";
import { formatDuration, formatList, plural } from "./format.js";

/**
 * @typedef {{text: string, advice: string}} Reason A problem, and what the operator should do about it.
 * @typedef {{level: "good" | "busy" | "warn" | "bad", short: string, title: string, reasons: Reason[]}} Health
 */

/**
 * Groups the partitions by availability. Entry k of the result lists the partitions that have k replicas up.
 * @type {(ring: import("./ring-diagram.js").Ring, isUp: (name: string) => boolean) => number[][]}
 */
export function partitionsByReplicasUp(ring, isUp) {
  const levels = Array.from({ length: ring.n + 1 }, () => []);
  const alive = ring.members.map(isUp);
  ring.owners.forEach((owners, partition) => levels[owners.filter((m) => alive[m]).length].push(partition));
  return levels;
}

/** @typedef {import("./ring-diagram.js").Ring & {zone?: string}} Scope The owners among which a request needs its quorum. */

/**
 * Returns the whole ring, or the part of each zone that has replicas if N counts per zone.
 * @type {(ring: import("./ring-diagram.js").Ring, cluster: {per_zone?: boolean, members: {name: string, zone?: string}[]}) => Scope[]}
 */
export function quorumScopes(ring, cluster) {
  if (!cluster.per_zone) return [ring];
  const zones = ring.members.map((name) => cluster.members.find((m) => m.name === name)?.zone);
  const scopes = [...new Set(zones)].sort().map((zone) => {
    const owners = ring.owners.map((all) => all.filter((m) => zones[m] === zone));
    return { ...ring, zone, owners, n: owners[0].length };
  });
  // The members' zones do not match the ring while a member moves to another zone.
  return scopes.every(({ owners, n }) => owners.every((list) => list.length === n)) ? scopes.filter(({ n }) => n > 0) : [ring];
}

/** @type {(scope: Scope, isUp: (name: string) => boolean) => string[]} A sentence if some partitions have no quorum. */
function describeOutage(scope, isUp) {
  const levels = partitionsByReplicasUp(scope, isUp), quorum = Math.floor(scope.n / 2) + 1, withoutQuorum = levels.slice(0, quorum).flat().length;
  const affected = (n) => `${scope.zone ? `In zone ${scope.zone}, ` : ""}${n} of ${scope.owners.length} partitions ${n === 1 ? "has" : "have"}`;
  if (levels[0].length) return [`${affected(levels[0].length)} no replica ${scope.zone ? "that this node can reach" : "up, so the keys stored there cannot be read"}.`];
  return withoutQuorum ? [`${affected(withoutQuorum)} fewer than ${quorum} replicas up, so requests that need a strict quorum fail for the keys stored there.`] : [];
}

/** @type {(text: string, names?: string[]) => string} Adds a capital letter and a full stop, but never capitalises a member's name. */
const toSentence = (text, names = []) => !text ? "" : (names.includes(/^[^\s',:]*/.exec(text)[0]) ? text : text[0].toUpperCase() + text.slice(1)) + (/[.!?]$/.test(text) ? "" : ".");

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

/**
 * @param {{what: string, do: string}} finding A finding of GET /cluster.
 * @param {string[]} names The names of the members.
 * @returns {Reason}
 */
export const reasonOf = (finding, names) => ({ text: toSentence(finding.what.replace(/ \(since [^)]*\)/, ""), names), advice: toSentence(finding.do, names) });

/** @type {(state: typeof import("./state.js").state, isUp: (name: string) => boolean) => Health} */
export function assessHealth(state, isUp) {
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
      text: `${nodes}, each of the ${cluster.partitions} partitions has ${replicas} available, and nothing needs repair.`, advice: "" }] };
  }
  const names = cluster.members.map((m) => m.name), reasons = findings.map((f) => reasonOf(f, names));
  const outages = ring ? quorumScopes(ring, cluster).flatMap((scope) => describeOutage(scope, isUp)) : [];
  reasons.push(...outages.map((text) => ({ text, advice: "" })));
  if (!outages.length && first.kind === "away") reasons.push({ text: `Every partition still has a quorum of its replicas up${cluster.per_zone ? " in every zone" : ""}.`, advice: "" });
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
  if (names.length && NODE_PROBLEMS[kind]) return `${formatList(names)} ${names.length > 1 ? "are" : "is"} ${NODE_PROBLEMS[kind]}`;
  return CLUSTER_PROBLEMS[kind] || what;
}

/** @type {(reason: Reason) => HTMLElement} */
export const reasonLine = ({ text, advice }) => h("p", {}, text, advice && [" ", h("strong", {}, advice)]);

/** @type {(health: Health) => HTMLElement} */
export const healthBanner = (health) => h("section", { class: `health ${health.level}` },
  h("h1", {}, h("i", { class: "mark" }), health.title), health.reasons.map(reasonLine));
