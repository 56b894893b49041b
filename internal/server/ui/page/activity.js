// Background work: a membership change, the throttle, repair tasks and recent events.

import { h, section, swatch } from "./dom.js";
import { formatCount, formatDuration, formatSubject, formatTime, plural } from "./format.js";
import { currentReports, hintsByOwner } from "./members.js";
import { isUp, state } from "./state.js";

/**
 * @typedef {object} Change The response of GET /cluster/change.
 * @property {boolean} open
 * @property {string} stage
 * @property {string} [waits] What the change is waiting for.
 * @property {boolean} [paused]
 * @property {number} [limit] The operator's limit in objects per second and node, or 0.
 * @property {number} [min_bytes_per_second] The operator's minimum for each node.
 * @property {string[]} [joining]
 * @property {string[]} [leaving]
 * @property {{n: number, per_zone?: boolean}} [replication] The new N, if N changes.
 * @property {any[]} [waiting] The nodes that have asked to join.
 * @property {number} copies The partition replicas that must be transferred or verified.
 * @property {?number} left
 * @property {?number} seconds_left
 *
 * @import { Report } from "./members.js"
 * @typedef {{name: string, text: string, done?: number, total?: number}} Task
 */

/** The stages of a membership change, in order. */
const STAGES = { beginning: "Announce the change", copying: "Transfer data", switching: "Switch reads to new owners", handover: "Hand off remaining data" };

const MAX_EVENTS = 6;

/** @type {(label: string, done: number, total: number) => HTMLElement} */
const progressBar = (label, done, total) => h("progress", { max: total, value: done, "aria-label": label });

/** @type {(change: Change) => HTMLElement} */
export function rebalancingPanel(change) {
  const { stage, paused, copies, left, seconds_left: secondsLeft, waits } = change;
  const moves = ["joining", "leaving"].filter((verb) => change[verb]?.length)
    .map((verb) => `${formatSubject(change[verb])} ${verb}`);
  if (change.replication) moves.push(`replication is changing to N=${change.replication.n}${change.replication.per_zone ? " per zone" : ""}`);
  const current = Object.keys(STAGES).indexOf(stage), hasProgress = left != null && copies > 0;
  return h("section.rebalancing",
    h("div.bar",
      h("h2", paused ? "Rebalancing is paused" : "Rebalancing", moves.length > 0 && `: ${moves.join(", and ")}`),
      h("ol.stages", Object.values(STAGES).map((name, i) => h("li", { class: i < current && "past", "aria-current": i === current && "step" }, name)))),
    hasProgress && progressBar("Rebalancing", copies - left, copies),
    h("div.bar",
      h("p", hasProgress ? `${formatCount(copies - left)} of ${plural(copies, "partition replica")} transferred or verified${secondsLeft ? `, about ${formatDuration(secondsLeft)} left` : ""}` : waits),
      h("p.soft", `Throttle: ${operatorLimit()}`)));
}

/** @returns {string} What an operator has set with "cartwheel cluster throttle" or "cartwheel cluster pause". */
function operatorLimit() {
  if (state.change?.paused) return "paused by an operator";
  if (state.change?.min_bytes_per_second) return "raised by an operator";
  return state.change?.limit ? `${formatCount(state.change.limit)} objects/s per node` : "automatic";
}

/** @type {(report: Report) => number} The objects per second that a node may transfer now. */
const allowedRate = ({ repair }) => Math.min(repair.rate_per_second, state.change?.limit || Infinity);

/** @type {(reports: Report[]) => string} */
function throttleDetail(reports) {
  if (state.change?.paused) return "Nodes transfer no data until you run “cartwheel cluster resume”.";
  const slowed = reports.filter(({ repair }) => repair.yielding), rates = reports.map(allowedRate).filter(Number.isFinite);
  if (slowed.length) {
    const rate = formatCount(Math.min(...slowed.map(allowedRate)));
    return `${formatSubject(slowed.map(({ name }) => name))} throttled to ${rate} objects/s because client requests have slowed down.`;
  }
  if (state.change?.limit) return "An operator set this limit with “cartwheel cluster throttle”.";
  if (!rates.length) return "";
  const [lowest, highest] = [Math.min(...rates), Math.max(...rates)];
  return `The current limit is ${lowest < highest ? `${formatCount(lowest)} to ` : ""}${formatCount(highest)} objects/s per node.`;
}

/** @returns {Task[]} One task for each owner that has hints waiting. */
const hintTasks = () => [...hintsByOwner()].map(([owner, left]) => isUp(owner)
  ? { name: `Hinted handoff to ${owner}`, text: `${plural(left, "hint")} left` }
  : { name: `Storing hints for ${owner}`, text: `${plural(left, "hint")} will be delivered when ${owner} is back up.` });

/** @type {(reports: Report[]) => Task[]} */
function repairTasks(reports) {
  const tasks = [], needRepair = new Map();
  for (const { name, repair } of reports) {
    const activity = state.change?.joining?.includes(name) ? "receiving partitions" : "recovering";
    if (repair.unsure.length) tasks.push({ name: `${name} is ${activity}`, text: `${name} does not serve reads for ${plural(repair.unsure.length, "partition")} yet.` });
    if (repair.rebuilding) tasks.push({ name: `${name} is rebuilding its Merkle trees`, text: `${plural(repair.rebuilding, "partition")} left` });
    if (repair.strays?.records) tasks.push({ name: `${name} is moving misplaced records`, text: `${plural(repair.strays.records, "record")} left` });
    // Several nodes report the same partitions, so the numbers are not added.
    for (const { owner, partitions } of repair.dirty) needRepair.set(owner, Math.max(needRepair.get(owner) || 0, partitions.length));
  }
  for (const [owner, partitions] of needRepair) tasks.push({ name: `${owner} needs repair`, text: `${owner} has missed writes in ${plural(partitions, "partition")}.` });
  return tasks;
}

/** @type {(reports: Report[]) => Task[]} One task, or none in a cluster with a single replica. */
function antiEntropyTasks(reports) {
  const peers = reports.flatMap(({ repair }) => repair.verified);
  const total = peers.reduce((sum, peer) => sum + peer.partitions, 0), done = total - peers.reduce((sum, peer) => sum + peer.never, 0);
  if (!total) return [];
  if (done < total) return [{ name: "Anti-entropy", done, total, text: `${Math.floor(100 * done / total)}% of the replicas have been verified since a node last went down or came up.` }];
  return [{ name: "Anti-entropy", text: `All replicas were verified within the last ${formatDuration(Math.max(1, ...peers.map((peer) => peer.oldest_seconds)))}.` }];
}

/** @type {(node?: string) => HTMLElement} Lists the repair work of the cluster, or of one node. */
export function repairPanel(node) {
  const reports = currentReports().filter(({ name }) => !node || name === node);
  const tasks = [...(node ? [] : hintTasks()), ...repairTasks(reports), ...antiEntropyTasks(reports)];
  return section(null, "Repair",
    h("ul.tasks",
      tasks.map(({ name, text, done, total }) => h("li", { "data-key": name }, h("span", name), h("small", text), total && progressBar(name, done, total))),
      h("li.throttle", { "data-key": "throttle" }, h("span", `Throttle: ${operatorLimit()}`), h("small", throttleDetail(reports)))));
}

/** @type {(node?: string) => HTMLElement} Lists the latest events of the cluster, or of one node. */
export function eventList(node) {
  const events = state.events.filter((event) => !node || event.node === node).slice(-MAX_EVENTS).reverse();
  return section(null, "Events",
    events.length ? h("ol.events", events.map((event) =>
      h("li", h("time", formatTime(event.t)), swatch(event.node), `${event.node} ${event.text}`)))
      : h("p.soft", "There were no events in the last 15 minutes."));
}
