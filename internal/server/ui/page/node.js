// The page of one node, at #/node/NAME.

import { h, still, ago, bytes, count, plain, plural, table } from "./dom.js";
import { colour, state, up } from "./app.js";
import { eventList, repairPanel } from "./activity.js";
import { chartsPanel } from "./charts.js";
import { diskUsed, hintsByOwner, nodeLink, reportOf, sortedMembers, stateBadge, stateOf, versionOf } from "./members.js";
import { ringPanel } from "./ring.js";
import { healthBanner, reasonLine, reasonOf } from "./verdict.js";

/**
 * @typedef {import("./members.js").Member} Member
 * @typedef {Partial<import("./members.js").Report>} Report
 */

/** @type {(health: import("./verdict.js").Health) => unknown} */
export function nodeView(health) {
  if (!state.cluster) return healthBanner(health);
  const member = state.cluster.members.find((m) => m.name === state.node);
  if (!member) {
    return h("section", { class: "heading" }, h("h1", {}, "Unknown node"),
      h("p", {}, `The cluster has no member named “${plain(state.node)}”. `, h("a", { href: "#/" }, "Show all nodes")));
  }
  const report = reportOf(member.name), changes = [state.round, member.name];
  return [
    state.lost ? healthBanner(health) : null,
    still(changes, () => heading(member, report)),
    still(changes, () => keyFigures(member, report)),
    h("div", { class: "duo" }, ringPanel(member.name), still(changes, () => h("div", { class: "pair" },
      h("div", { class: "stack" }, details(member, report), hintsTable(report)),
      h("div", { class: "stack" }, up(member.name) && repairPanel(member.name), eventList(member.name))))),
    still([...changes, state.span, state.cursor], () => chartsPanel(member.name)),
  ];
}

/** @type {(member: Member, report: Report) => HTMLElement} The node's name, its state and its problems. */
function heading(member, report) {
  const members = sortedMembers(), names = members.map((m) => m.name);
  const findings = state.cluster.verdict.findings.filter((finding) => finding.member === member.name);
  return h("section", { class: "heading" },
    h("div", { class: "bar" },
      h("h1", {}, h("a", { href: "#/" }, "Nodes"), h("span", { class: "separator" }, " / "), member.name, stateBadge(stateOf(member))),
      h("nav", { "aria-label": "Nodes" }, names.map((name) =>
        h("a", { href: nodeLink(name), "aria-current": name === member.name && "page" }, h("i", { class: `swatch ${colour(name)}${up(name) ? "" : " away"}` }), name)))),
    findings.map((finding) => reasonLine(reasonOf(finding, names))),
    report.seen ? !report.answers && h("p", {}, `The figures below are from the node's last report, ${ago(state.now - report.seen)} ago.`)
      : h("p", {}, `${member.name} has not reported any figures to ${state.cluster.node}.`));
}

/** @type {(member: Member, report: Report) => HTMLElement} */
function keyFigures(member, report) {
  const isUp = up(member.name), incomingHints = hintsByOwner().get(member.name);
  const figure = (name, value, detail) => h("div", { "data-name": name }, h("dt", {}, name), h("dd", {}, h("b", {}, value), h("small", {}, detail || "")));
  return h("dl", { class: "figures" },
    figure("Keys", count(report.keys), report.tombstones != null && `including ${plural(report.tombstones, "tombstone")}`),
    figure("Disk used", bytes(diskUsed(report)), report.disk_free != null && `${bytes(report.disk_free)} free`),
    figure("Hints stored", count(report.repair?.hints_pending), incomingHints ? `${count(incomingHints)} to receive` : "for other nodes"),
    figure("Ownership", `${(member.share * 100).toFixed(1)}%`, `${count(member.partitions)} of ${count(state.cluster.partitions)} partitions`),
    figure("Memory", isUp ? bytes(report.memory) : "–", "resident"),
    figure("Uptime", isUp && report.started ? ago(state.now - report.started) : "–"));
}

/** @type {(member: Member, report: Report) => HTMLElement} */
function details(member, report) {
  const rows = [
    ["Client address", `${member.scheme || "http"}://${member.http}`], ["Peer address", member.peer], ["Zone", member.zone || "none"], ["Weight", member.weight],
    ["Free-space reserve", bytes(report.disk_floor)], ["Version", versionOf(member.name)], ["UUID", member.uuid],
  ];
  return h("section", {}, h("h2", {}, "Details"), h("dl", { class: "details" }, rows.map(([name, value]) => [h("dt", {}, name), h("dd", {}, value ?? "–")])));
}

/** @type {(report: Report) => HTMLElement | false} The hints that the node stores, by owner. */
function hintsTable(report) {
  const hints = (report.repair?.hints || []).filter((hint) => hint.count);
  return hints.length > 0 && h("section", {}, h("h2", {}, "Hints stored on this node"),
    table("hints", [{ name: "Owner" }, { name: "Hints", numeric: true }, { name: "Size", numeric: true }], hints.map((hint) => ({
      cells: [[h("a", { href: nodeLink(hint.owner) }, hint.owner), hint.error ? h("small", {}, `The last delivery failed: ${hint.error}`) : null], count(hint.count), bytes(hint.bytes)],
    }))));
}
