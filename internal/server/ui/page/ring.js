// The ring with a marker for each node, and the number of partitions by available replicas.

import { button, h, memo, section, svg } from "./dom.js";
import { formatSubject, plural } from "./format.js";
import { partitionsByReplicasUp, quorumScopes } from "./health.js";
import { sortedMembers, stateOf } from "./members.js";
import { INNER_RADIUS, centreText, polarPoint, ringDiagram, shortName } from "./ring-diagram.js";
import { colourClass, isUp, setState, state } from "./state.js";

/** The number of markers that fit inside the ring. A larger cluster shows only the nodes that need attention. */
const MAX_MARKERS = 12;

/** The number of characters that fit on a line in the centre of the ring. */
const MAX_LINE = 20;

/**
 * @param {?string} highlighted The member whose replicas stand out, if any.
 * @returns {HTMLElement}
 */
export function ringPanel(highlighted) {
  const { ring, hoveredPartition, markedLevel } = state;
  if (!ring) return section("ring", "Ring", h("p.soft", "The ring could not be loaded from /cluster/ring."));
  const levels = partitionsByReplicasUp(ring);
  const scopes = quorumScopes();
  const hasQuorum = (partition) => scopes.every(({ owners, n }) => owners[partition].filter((m) => isUp(ring.members[m])).length > n / 2);
  const levelButton = (partitions, replicasUp) => button(
    [h("b", partitions.length), ` ${partitions.length === 1 ? "partition has" : "partitions have"} ${replicasUp} of ${ring.n} replicas up`],
    () => setState({ markedLevel: markedLevel === replicasUp ? null : replicasUp }),
    { class: replicasUp === ring.n ? "good" : partitions.every(hasQuorum) ? "warn" : "bad", title: "Mark these partitions on the ring", "aria-pressed": String(markedLevel === replicasUp) });
  return h("section.ring",
    ringDiagram({
      highlighted, selected: hoveredPartition, marked: levels[markedLevel],
      label: "The ring: partitions and their owners", onHover: (partition) => setState({ hoveredPartition: partition }),
      centre: [memo([state.pollCount, highlighted], () => nodeMarkers(highlighted)), centreText(centreLines(highlighted))],
    }),
    h("div.levels", { role: "group", "aria-label": "Partitions by number of replicas that are up" },
      levels.map((partitions, replicasUp) => partitions.length > 0 && levelButton(partitions, replicasUp)).reverse()));
}

/** @type {(highlighted: ?string) => [text: string, style: string][]} */
function centreLines(highlighted) {
  const { ring, hoveredPartition, cluster: { members } } = state;
  if (hoveredPartition != null) {
    const owners = ring.owners[hoveredPartition].map((index) => ring.members[index]);
    return [[`Partition ${hoveredPartition}`, "head"], ...owners.map((name) => isUp(name) ? [name, "small"] : [`${name} (unavailable)`, "alarm"])];
  }
  const member = members.find((m) => m.name === highlighted);
  if (member) return [[member.name, member.name.length > 5 ? "head" : "big"], [plural(member.partitions, "replica"), "small"]];
  const unavailable = sortedMembers().filter((m) => !isUp(m.name));
  const lines = [[`${members.length - unavailable.length}/${members.length}`, "big"], ["nodes up", "small"]];
  if (!unavailable.length) return lines;
  const labels = new Set(unavailable.map((m) => stateOf(m).label)), label = labels.size === 1 ? [...labels][0] : "unavailable";
  const named = `${formatSubject(unavailable.map((m) => m.name))} ${label}`;
  return [...lines, [named.length <= MAX_LINE ? named : `${unavailable.length} ${label}`, "alarm"]];
}

/**
 * Draws a circle for each node. A node that is not available is filled and has a cross, and a node that is joining or leaving has a
 * dashed outline, so that neither depends on colour.
 * @type {(highlighted: ?string) => SVGElement}
 */
function nodeMarkers(highlighted) {
  const all = sortedMembers().map((member) => ({ name: member.name, ...stateOf(member) }));
  const shown = all.length <= MAX_MARKERS ? all : all.filter((node) => node.level !== "good").slice(0, MAX_MARKERS);
  return svg("g", shown.map(({ name, label, level }, i) => {
    const angle = i * 2 * Math.PI / shown.length, radius = INNER_RADIUS - 32;
    return svg("g", { class: `marker ${level} ${colourClass(name)}${name === highlighted ? " picked" : ""}`, transform: `translate(${polarPoint(radius, angle)})` },
      svg("title", `${name} is ${label}`),
      svg("circle", { r: 22 }),
      svg("text", { y: 5, class: name.length > 3 && "long" }, shortName(name)),
      level === "bad" && svg("g.cross", { transform: "translate(17 -17)" }, svg("circle", { r: 11 }), svg("path", { d: "M-4.5-4.5l9 9m0-9l-9 9" })),
      (level === "busy" || level === "warn") && svg("text.note", { y: Math.cos(angle) < -.5 ? -28 : 37 }, label.split(" ")[0]));
  }));
}
