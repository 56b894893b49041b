// The ring with a marker for each node, and the number of partitions by available replicas.

import { h, s, still, list, plural } from "./dom.js";
import { colour, set, state, up } from "./app.js";
import { sortedMembers, stateOf } from "./members.js";
import { copiesUp } from "./verdict.js";
import { HUB, shortName, wheel, words } from "./wheel.js";

/** The number of markers that fit inside the ring. A larger cluster shows only the nodes that need attention. */
const MAX_MARKERS = 12;

/** The number of characters that fit on a line in the centre of the ring. */
const MAX_LINE = 20;

/**
 * @param {?string} highlighted The member whose replicas stand out, if any.
 * @returns {HTMLElement}
 */
export function ringPanel(highlighted) {
  const { ring, part, marks } = state;
  if (!ring) return h("section", { class: "ring" }, h("h2", {}, "Ring"), h("p", { class: "soft" }, "The ring could not be loaded from /cluster/ring."));
  const levels = copiesUp(ring, up);
  const levelButton = (partitions, replicasUp) => h("button", {
    type: "button", class: replicasUp === ring.n ? "good" : replicasUp > ring.n / 2 ? "warn" : "bad", title: "Mark these partitions on the ring",
    "aria-pressed": String(marks === replicasUp), onclick: () => set({ marks: marks === replicasUp ? null : replicasUp }),
  }, h("b", {}, partitions.length), ` ${partitions.length === 1 ? "partition has" : "partitions have"} ${replicasUp} of ${ring.n} replicas up`);
  return h("section", { class: "ring" },
    wheel({
      ring, up, colour, pick: highlighted, part, marks: levels[marks], label: "The ring: partitions and their owners", onpart: (p) => set({ part: p }),
      hub: [still([state.round, highlighted], () => nodeMarkers(highlighted)), words(centreLines(highlighted))],
    }),
    h("div", { class: "levels", role: "group", "aria-label": "Partitions by number of replicas that are up" },
      levels.map((partitions, replicasUp) => partitions.length > 0 && levelButton(partitions, replicasUp)).reverse()));
}

/**
 * @param {?string} highlighted
 * @returns {[text: string, style: string][]} The lines in the centre of the ring.
 */
function centreLines(highlighted) {
  const { ring, part, cluster: { members } } = state;
  if (part != null) {
    const owners = ring.owners[part].map((index) => ring.members[index]);
    return [[`Partition ${part}`, "head"], ...owners.map((name) => up(name) ? [name, "small"] : [`${name} (unavailable)`, "alarm"])];
  }
  const member = members.find((m) => m.name === highlighted);
  if (member) return [[member.name, member.name.length > 5 ? "head" : "big"], [plural(member.partitions, "partition"), "small"]];
  const unavailable = sortedMembers().filter((m) => !up(m.name));
  const lines = [[`${members.length - unavailable.length}/${members.length}`, "big"], ["nodes up", "small"]];
  if (!unavailable.length) return lines;
  const labels = new Set(unavailable.map((m) => stateOf(m).label)), label = labels.size === 1 ? [...labels][0] : "unavailable";
  const named = `${list(unavailable.map((m) => m.name))} ${unavailable.length > 1 ? "are" : "is"} ${label}`;
  return [...lines, [named.length <= MAX_LINE ? named : `${unavailable.length} ${label}`, "alarm"]];
}

/**
 * Draws a circle for each node. A node that is not available is filled and has a cross, and a node that is joining or leaving has a
 * dashed outline, so that neither depends on colour.
 * @param {?string} highlighted
 * @returns {SVGElement}
 */
function nodeMarkers(highlighted) {
  const all = sortedMembers().map((member) => ({ name: member.name, ...stateOf(member) }));
  const shown = all.length <= MAX_MARKERS ? all : all.filter((node) => node.level !== "good").slice(0, MAX_MARKERS);
  return s("g", {}, shown.map(({ name, label, level }, i) => {
    const angle = i * 2 * Math.PI / shown.length, radius = HUB - 32;
    const position = `translate(${(radius * Math.sin(angle)).toFixed(1)} ${(-radius * Math.cos(angle)).toFixed(1)})`;
    return s("g", { class: `marker ${level} ${colour(name)}${name === highlighted ? " picked" : ""}`, transform: position },
      s("title", {}, `${name} is ${label}`),
      s("circle", { r: 22 }),
      s("text", { "text-anchor": "middle", y: 5, class: name.length > 3 && "long" }, shortName(name)),
      level === "bad" && s("g", { class: "cross", transform: "translate(17 -17)" }, s("circle", { r: 11 }), s("path", { d: "M-4.500-4.500l9 9m0-9l-9 9" })),
      (level === "busy" || level === "warn") && s("text", { class: "note", "text-anchor": "middle", y: Math.cos(angle) < -.5 ? -28 : 37 }, label.split(" ")[0]));
  }));
}
