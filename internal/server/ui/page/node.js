// The page of one node, at #/node/NAME.

import { eventList, repairPanel } from "./activity.js";
import { chartsPanel } from "./charts.js";
import { definitions, h, memo, section, swatch, table } from "./dom.js";
import { escapeInvisible, formatBytes, formatCount, formatDuration, plural } from "./format.js";
import { healthBanner, reasonLine, reasonOf } from "./health.js";
import { hintsByOwner, nodeLink, reportOf, sortedMembers, stateBadge, stateOf, versionOf } from "./members.js";
import { ringPanel } from "./ring.js";
import { isUp, state } from "./state.js";

/**
 * @import { Member } from "./members.js"
 * @typedef {Partial<import("./members.js").Report>} Report
 */

/** @type {(health: import("./health.js").Health) => unknown} */
export function nodeView(health) {
  if (!state.cluster) return healthBanner(health);
  const member = state.cluster.members.find((m) => m.name === state.node);
  if (!member) {
    return h("section.heading", h("h1", "Unknown node"),
      h("p", `The cluster has no member named “${escapeInvisible(state.node)}”. `, h("a", { href: "#/" }, "Show all nodes")));
  }
  const report = reportOf(member.name), deps = [state.pollCount, member.name];
  return [
    state.disconnectedSince ? healthBanner(health) : null,
    memo(deps, () => heading(member, report)),
    memo(deps, () => keyFigures(member, report)),
    h("div.ring-layout", ringPanel(member.name), memo(deps, () => h("div.pair",
      h("div.stack", details(member, report), hintsTable(report)),
      h("div.stack", isUp(member.name) && repairPanel(member.name), eventList(member.name))))),
    memo([...deps, state.chartSpan, state.chartCursor], () => chartsPanel(member.name)),
  ];
}

/** @type {(member: Member, report: Report) => HTMLElement} The node's name, its state and its problems. */
function heading(member, report) {
  const findings = state.cluster.verdict.findings.filter((finding) => finding.member === member.name);
  return h("section.heading",
    h("div.bar",
      h("h1", h("a", { href: "#/" }, "Nodes"), h("span.separator", " / "), member.name, stateBadge(stateOf(member))),
      h("nav", { "aria-label": "Nodes" }, sortedMembers().map(({ name }) =>
        h("a", { href: nodeLink(name), "aria-current": name === member.name && "page" }, swatch(name, isUp(name)), name)))),
    findings.map(reasonOf).map(reasonLine),
    report.seen ? !report.answers && h("p", `The figures below are from the node's last report, ${formatDuration(state.now - report.seen)} ago.`)
      : h("p", `${member.name} has not reported any figures to ${state.cluster.node}.`));
}

/** @type {(member: Member, report: Report) => HTMLElement} */
function keyFigures(member, report) {
  const up = isUp(member.name), incomingHints = hintsByOwner().get(member.name);
  const allReplicas = state.cluster.members.reduce((sum, other) => sum + other.partitions, 0);
  const figure = (name, value, detail) => h("div", h("dt", name), h("dd", h("b", value), h("small", detail || "")));
  return h("dl.figures",
    figure("Keys", formatCount(report.keys), report.tombstones != null && `including ${plural(report.tombstones, "tombstone")}`),
    figure("Disk used", formatBytes(report.data_bytes), report.disk_free != null && `${formatBytes(report.disk_free)} free`),
    figure("Hints stored", formatCount(report.repair?.hints_pending), incomingHints ? `${formatCount(incomingHints)} to receive` : "for other nodes"),
    figure("Ownership", `${(member.share * 100).toFixed(1)}%`, `${formatCount(member.partitions)} of ${formatCount(allReplicas)} replicas`),
    figure("Memory", up ? formatBytes(report.memory) : "–", "resident"),
    figure("Uptime", up && report.started ? formatDuration(state.now - report.started) : "–"));
}

/** @type {(member: Member, report: Report) => HTMLElement} */
function details(member, report) {
  const rows = [
    ["Client address", `${member.scheme || "http"}://${member.http}`], ["Peer address", member.peer], ["Zone", member.zone || "none"], ["Weight", member.weight],
    ["Free-space reserve", formatBytes(report.disk_floor)], ["Version", versionOf(member.name)], ["UUID", member.uuid],
  ];
  return section(null, "Details", definitions(rows, "details"));
}

/** @type {(report: Report) => HTMLElement | false} The hints that the node stores, by owner. */
function hintsTable(report) {
  const hints = (report.repair?.hints || []).filter((hint) => hint.count);
  return hints.length > 0 && section(null, "Hints stored on this node",
    table("hints", ["Owner", { name: "Hints", numeric: true }, { name: "Size", numeric: true }], hints.map((hint) => ({
      cells: [[h("a", { href: nodeLink(hint.owner) }, hint.owner), hint.error ? h("small", `The last delivery failed: ${hint.error}`) : null], formatCount(hint.count), formatBytes(hint.bytes)],
    }))));
}
