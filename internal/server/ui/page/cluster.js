// The Cluster view: health, the ring, the table of nodes, background work and charts.

import { eventList, rebalancingPanel, repairPanel } from "./activity.js";
import { MAX_SAMPLE_AGE, chartsPanel } from "./charts.js";
import { h, memo, section, swatch, table } from "./dom.js";
import { formatBytes, formatCount, formatDuration, formatList, formatMillis, plural } from "./format.js";
import { healthBanner, reasonLine, reasonOf } from "./health.js";
import { hintsByOwner, nodeLink, reportOf, sortedMembers, stateBadge, stateOf, versionOf } from "./members.js";
import { ringPanel } from "./ring.js";
import { isUp, setState, state } from "./state.js";

/** @type {import("./dom.js").Column[]} */
const COLUMNS = [
  "Node", "State",
  { name: "Ownership", numeric: true, help: "The node's share of all replicas" },
  { name: "Keys", numeric: true, help: "Keys of which the node stores a replica, including tombstones" },
  { name: "Disk used", numeric: true, help: "The size of the node's data" },
  { name: "Hints", numeric: true, help: "Writes that the node stores for other nodes that were down" },
  { name: "Latency", numeric: true, help: "The latency of the client requests that the node coordinates" },
  "Version",
];

/** @type {(health: import("./health.js").Health) => unknown} */
export function clusterView(health) {
  if (!state.cluster) return healthBanner(health);
  // Pointing at the ring redraws only the ring, and pointing at a chart redraws only the charts.
  return [
    healthBanner(health),
    riskWarning("overload", ["overload", "hot_key"]),
    riskWarning("unstable", ["crashes", "flaps"]),
    riskWarning("unpatched", ["uncorrected"]),
    state.change?.open && memo([state.pollCount], () => rebalancingPanel(state.change)),
    h("div.ring-layout", ringPanel(state.highlightedMember), memo([state.pollCount], () =>
      h("div.stack", nodesTable(), h("div.pair", repairPanel(), eventList())))),
    memo([state.pollCount, state.chartSpan, state.chartCursor], chartsPanel),
  ];
}

/** @type {(className: string, kinds: string[]) => HTMLElement | false} A warning with the cluster's risks of these kinds, if there are any. */
function riskWarning(className, kinds) {
  const risks = (state.cluster.risks ?? []).filter(({ kind }) => kinds.includes(kind));
  return risks.length > 0 && h("section.notice", { class: className }, risks.map(reasonOf).map(reasonLine));
}

/** @returns {HTMLElement} */
function nodesTable() {
  const hints = hintsByOwner();
  return section(null, "Nodes",
    table("members", COLUMNS, [...sortedMembers().map((member) => memberRow(member, hints)), ...(state.change?.waiting || []).map(stagedRow)]));
}

/** @type {(main: unknown, detail: unknown) => unknown[]} A cell with a second line in small print. */
const twoLines = (main, detail) => [main, !!detail && h("small", detail)];

/**
 * @param {import("./members.js").Member} member
 * @param {Map<string, number>} hints The hints that are stored for each owner.
 * @returns {import("./dom.js").Row}
 */
function memberRow(member, hints) {
  const { name } = member, report = reportOf(name), up = isUp(name);
  const sample = state.series[name]?.at(-1), hasLatency = up && sample?.[4] != null && state.now - sample[0] < MAX_SAMPLE_AGE;
  const hintOwners = (report.repair?.hints || []).filter((hint) => hint.count).map((hint) => hint.owner);
  const hintDetail = hintOwners.length ? `for ${hintOwners.length > 2 ? `${hintOwners.length} nodes` : formatList(hintOwners)}` : hints.has(name) && `${formatCount(hints.get(name))} to receive`;
  const highlight = () => setState({ highlightedMember: name }), unhighlight = () => setState({ highlightedMember: null });
  const link = h("a.node-name", { href: nodeLink(name), onfocus: highlight, onblur: unhighlight }, swatch(name, up), name);
  return {
    attributes: { "data-key": name, class: !up && "down", onpointerenter: highlight, onpointerleave: unhighlight },
    cells: [
      [link, !!member.zone && h("span.zone", member.zone), h("small", member.http)],
      twoLines(stateBadge(stateOf(member)), up ? report.started && `uptime ${formatDuration(state.now - report.started)}` : report.seen && `seen ${formatDuration(state.now - report.seen)} ago`),
      twoLines(`${(member.share * 100).toFixed(1)}%`, plural(member.partitions, "replica")),
      formatCount(report.keys),
      twoLines(formatBytes(report.data_bytes), report.disk_free != null && `${formatBytes(report.disk_free)} free`),
      twoLines(formatCount(report.repair?.hints_pending), hintDetail),
      hasLatency ? twoLines(`p50 ${formatMillis(sample[4])}`, `p99 ${formatMillis(sample[5])}`) : "–",
      h("span.version", { title: versionOf(name) }, versionOf(name)),
    ],
  };
}

/**
 * Describes a node that has asked to join and is not a member yet.
 * @type {(node: {name: string, http: string, replaces?: string, needs?: string}) => import("./dom.js").Row}
 */
function stagedRow({ name, http, replaces, needs }) {
  const detail = needs === "replace" ? `needs "cartwheel cluster replace ${name}"` : replaces && `replaces ${replaces}`;
  return {
    attributes: { "data-key": needs === "replace" || replaces === name ? `new ${name}` : name },
    cells: [
      twoLines(h("span.node-name", h("i.swatch.unavailable"), name), http),
      twoLines(stateBadge({ label: "waiting to join", level: "busy" }), detail),
      ...COLUMNS.slice(2).map(() => "–"),
    ],
  };
}
