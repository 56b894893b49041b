// The health of the cluster. The node assesses it (package verdict). The console adds what the node cannot report: that
// the node itself does not respond, and how many partitions have lost their quorum.

import { h, ago, list, plural } from "./dom.js";

/**
 * @typedef {{text: string, act: string}} Reason A problem, and what the operator should do about it.
 * @typedef {{level: "good" | "busy" | "warn" | "bad", short: string, title: string, reasons: Reason[]}} Health
 */

/** How many copies of each partition are up: levels[k] lists the partitions with k. */
export function copiesUp(ring, up) {
  const levels = Array.from({ length: ring.n + 1 }, () => []);
  const alive = ring.members.map(up);
  ring.owners.forEach((owners, p) => levels[owners.filter((m) => alive[m]).length].push(p));
  return levels;
}

/** The node's words as a sentence; a member's name keeps its letters. */
const sentence = (text, names = []) => !text ? "" : (names.includes(/^[^\s',:]*/.exec(text)[0]) ? text : text[0].toUpperCase() + text.slice(1)) + (/[.!?]$/.test(text) ? "" : ".");

/** For the kinds of findings that concern particular nodes: what follows "n1 is". */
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
export const reasonOf = (finding, names) => ({ text: sentence(finding.what.replace(/ \(since [^)]*\)/, ""), names), act: sentence(finding.do, names) });

/** @returns {Health} */
export function verdict(state, up) {
  const { cluster: c, ring, lost } = state;
  if (lost) {
    return { level: "bad", short: "Disconnected", title: "The console cannot reach its node", reasons: [{
      text: `Requests have been failing for ${ago((Date.now() - lost) / 1000)}, so the figures on this page are out of date.`,
      act: "Open the console on another node, or restart this node." }] };
  }
  if (!c) return { level: "busy", short: "Connecting", title: "Connecting to the node", reasons: [] };
  const { state: word, findings } = c.verdict, [first] = findings;
  if (!first) {
    const nodes = c.members.length === 1 ? "The only node is up" : `All ${c.members.length} nodes are up`;
    return { level: "good", short: "Healthy", title: "The cluster is healthy", reasons: [{
      text: `${nodes}, each of the ${c.partitions} partitions has ${plural(Math.min(c.n, c.members.length), "replica")} available, and nothing needs repair.`, act: "" }] };
  }
  const names = c.members.map((m) => m.name), reasons = findings.map((f) => reasonOf(f, names));
  const levels = ring && copiesUp(ring, up), quorum = Math.floor((ring?.n || 1) / 2) + 1;
  const none = levels?.[0].length || 0, few = levels ? levels.slice(0, quorum).flat().length : 0;
  const affected = (n) => `${n} of ${c.partitions} partitions ${n === 1 ? "has" : "have"}`;
  if (none) reasons.push({ text: `${affected(none)} no replica up, so the keys stored there cannot be read.`, act: "" });
  else if (few) reasons.push({ text: `${affected(few)} fewer than ${quorum} replicas up, so requests that need a strict quorum fail for the keys stored there.`, act: "" });
  else if (first.kind === "away") reasons.push({ text: "Every partition still has a quorum of its replicas up.", act: "" });
  const short = word === "mending" ? "Repairing" : "Degraded";
  const level = word === "mending" ? "busy" : few || first.kind === "data_loss" ? "bad" : "warn";
  return { level, short, title: `${short}: ${headline(findings)}`, reasons };
}

/**
 * @param {{kind: string, member?: string, what: string}[]} findings The most serious finding comes first.
 * @returns {string}
 */
function headline(findings) {
  const [{ kind, what }] = findings;
  const names = [...new Set(findings.filter((f) => f.kind === kind && f.member).map((f) => f.member))];
  if (names.length && NODE_PROBLEMS[kind]) return `${list(names)} ${names.length > 1 ? "are" : "is"} ${NODE_PROBLEMS[kind]}`;
  return CLUSTER_PROBLEMS[kind] || what;
}

/** @type {(reason: Reason) => HTMLElement} */
export const reasonLine = ({ text, act }) => h("p", {}, text, act && [" ", h("strong", {}, act)]);

/** @type {(health: Health) => HTMLElement} */
export const healthBanner = (health) => h("section", { class: `verdict ${health.level}` },
  h("h1", {}, h("i", { class: "mark" }), health.title), health.reasons.map(reasonLine));
