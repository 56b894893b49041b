// Draws the ring as SVG. Each partition is a sector, which has one band for each replica. The first owner is the outermost band.

import { memo, svg } from "./dom.js";
import { colourClass, isUp, state } from "./state.js";

/** @typedef {{ring_version: number, n: number, members: string[], owners: number[][]}} Ring Each partition's owners are indices into members. */

const OUTER_RADIUS = 200, FIRST_BAND_WIDTH = 24, OTHER_BANDS_WIDTH = 22;

/** The radius of the free area inside the ring. */
export const INNER_RADIUS = OUTER_RADIUS - FIRST_BAND_WIDTH - OTHER_BANDS_WIDTH - 8;

/** The partition that was last passed to onHover. Key presses can arrive faster than renders, so "selected" may be outdated. */
let lastHovered = null;

/** @type {WeakMap<Ring, string[][]>} */
const outlineCache = new WeakMap();

/** @type {(radius: number, angle: number) => string} Returns "x y". Angles are in radians, clockwise from the top. */
export const polarPoint = (radius, angle) => `${(radius * Math.sin(angle)).toFixed(2)} ${(-radius * Math.cos(angle)).toFixed(2)}`;

/** @type {(partition: number) => number} */
const angleOf = (partition) => partition * 2 * Math.PI / state.ring.owners.length;

/** @type {(inner: number, outer: number, partition: number, gap?: number) => string} The SVG path of a partition between two radii. */
function sectorPath(inner, outer, partition, gap = 0) {
  const start = angleOf(partition) + gap, end = angleOf(partition + 1) - gap, isLarge = Number(end - start > Math.PI);
  return `M${polarPoint(outer, start)}A${outer} ${outer} 0 ${isLarge} 1 ${polarPoint(outer, end)}L${polarPoint(inner, end)}A${inner} ${inner} 0 ${isLarge} 0 ${polarPoint(inner, start)}Z`;
}

/** @type {(index: number, replicas: number) => number[]} The inner and outer radius of the band for the replica at index. */
function bandRadii(index, replicas) {
  if (index === 0) return [OUTER_RADIUS - FIRST_BAND_WIDTH, OUTER_RADIUS];
  const width = OTHER_BANDS_WIDTH / Math.max(1, replicas - 1), top = OUTER_RADIUS - FIRST_BAND_WIDTH - 2 - (index - 1) * width;
  return [top - width + 1.5, top];
}

/** @type {(ring: Ring) => string[][]} For each member and each band, one SVG path with all sectors that the member owns. */
function memberOutlines(ring) {
  if (outlineCache.has(ring)) return outlineCache.get(ring);
  const gap = Math.min(0.008, angleOf(1) / 8);
  const outlines = ring.members.map(() => Array(ring.n).fill(""));
  ring.owners.forEach((owners, partition) => owners.forEach((member, i) => {
    outlines[member][i] += sectorPath(...bandRadii(i, owners.length), partition, gap);
  }));
  outlineCache.set(ring, outlines);
  return outlines;
}

/**
 * @param {object} options
 * @param {?string} [options.highlighted] All other members are dimmed.
 * @param {?number} options.selected The partition to outline.
 * @param {number[]} [options.marked] The partitions to mark on the rim.
 * @param {unknown} options.centre The elements inside the ring.
 * @param {string} options.label
 * @param {(partition: ?number) => void} [options.onHover] Makes the ring respond to the pointer and the arrow keys. Otherwise it is faded.
 * @returns {SVGElement}
 */
export function ringDiagram({ highlighted, selected, marked, centre, label, onHover }) {
  const { ring } = state, partitions = ring.owners.length;
  const partitionAt = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    const x = (event.clientX - box.left) / box.width - .5, y = (event.clientY - box.top) / box.height - .5, r = Math.hypot(x, y);
    if (r < .32 || r > .5) return null;
    return Math.floor(((Math.atan2(x, -y) + 2 * Math.PI) % (2 * Math.PI)) / angleOf(1));
  };
  const hover = (partition) => { lastHovered = partition; onHover(partition); };
  const interactive = onHover && {
    tabindex: 0, role: "slider", "aria-valuemin": 0, "aria-valuemax": partitions - 1, "aria-valuenow": selected ?? 0,
    "aria-valuetext": selected == null ? "No partition selected" : `partition ${selected}: ${ring.owners[selected].map((m) => ring.members[m]).join(", ")}`,
    onpointermove: (event) => hover(partitionAt(event)), onpointerleave: () => hover(null), onblur: () => hover(null),
    onkeydown(event) {
      const step = { ArrowRight: 1, ArrowUp: 1, ArrowLeft: -1, ArrowDown: -1, PageUp: Math.ceil(partitions / 8), PageDown: -Math.ceil(partitions / 8) }[event.key];
      if (step == null && event.key !== "Escape") return;
      event.preventDefault();
      hover(event.key === "Escape" ? null : ((lastHovered ?? -1) + step + partitions) % partitions);
    },
  };
  return svg("svg.ring-diagram", { viewBox: "-214 -214 428 428", class: onHover ? !ring.members.every(isUp) && "outage" : "faded", "aria-label": label, role: "img", ...interactive },
    // The ring can have thousands of sectors, so they are not rebuilt when the pointer moves.
    memo([ring, highlighted, ring.members.map(isUp).join()], () => svg("g", memberOutlines(ring).map((bands, m) => {
      const name = ring.members[m];
      return svg("g", { class: `${colourClass(name)}${isUp(name) ? "" : " unavailable"}${highlighted && highlighted !== name ? " dim" : ""}` },
        bands.map((d, i) => d && svg("path", { d, class: i ? "replica" : "first" })));
    }))),
    marked?.length ? svg("path.marks", { d: marked.map((partition) => sectorPath(OUTER_RADIUS + 4, OUTER_RADIUS + 9, partition)).join("") }) : null,
    selected != null && svg("path.selected", { d: sectorPath(INNER_RADIUS + 4, OUTER_RADIUS + 3, selected) }),
    centre);
}

/** @type {(name: string) => string} Shortens a name to fit a circle. The names of nodes usually differ at the end. */
export const shortName = (name) => name.length > 5 ? `…${name.slice(-4)}` : name;

/** @type {(lines: [text: string, style: string][]) => SVGElement[]} */
export function centreText(lines) {
  const height = { big: 46, head: 26, small: 19, alarm: 21 };
  const total = lines.reduce((sum, [, style]) => sum + height[style], 0);
  let y = -total / 2;
  return lines.map(([text, style]) => {
    y += height[style];
    return svg("text.centre", { class: style, y: (y - height[style] * .24).toFixed(1) }, text);
  });
}

/**
 * @typedef {{name: string, title?: string, contents?: string, role: string}} Circle contents labels the versions that the node stores.
 *   role is "contacted", "fallback", "unavailable", "idle" (an owner that is not contacted) or "other".
 */

/** @type {(node: Circle, position: string | number[], r: number) => SVGElement} */
export const nodeCircle = ({ name, title, contents, role }, position, r) =>
  svg("g", { class: `node-circle ${role} ${colourClass(name)}`, transform: `translate(${position})` },
    svg("circle", { r }),
    svg("text", { y: contents ? -1 : 5 }, shortName(name)),
    contents && svg("text.tag", { y: 14 }, contents),
    svg("title", title));

/**
 * Draws a circle for each node in a key's preference list, with a line to the key's partition.
 * @type {(partition: number, nodes: Circle[]) => unknown[]}
 */
export function preferenceListMarkers(partition, nodes) {
  const start = angleOf(partition + .5), radius = INNER_RADIUS - 42;
  const angles = nodes.map((_, i) => start + (i + .5) * 2 * Math.PI / nodes.length);
  const from = polarPoint(INNER_RADIUS + 4, start);
  return [
    nodes.map((node, i) => node.role !== "other" && svg("path", { class: `link ${node.role} ${colourClass(node.name)}`, d: `M${from}Q${polarPoint(radius * .62, start)} ${polarPoint(radius, angles[i])}` })),
    nodes.map((node, i) => nodeCircle(node, polarPoint(radius, angles[i]), 25)),
  ];
}
