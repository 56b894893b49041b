// The causal history of a key: a diagram of its vector clock, with one row for each coordinator.

import { h, section, svg } from "./dom.js";
import { formatList } from "./format.js";
import { coordinatorOf } from "./replicas.js";
import { colourClass } from "./state.js";

/** @import { Explanation } from "./replicas.js" */

const WIDTH = 400, TOP = 40, ROW_HEIGHT = 34, STEP = 34;
const SUPERSEDED_X = 174, CURRENT_X = 226, NEXT_X = 350;
const MAX_ROWS = 6, MAX_SUPERSEDED = 3;

/** @type {(dot: import("./replicas.js").Dot) => string} */
const dotId = ({ run, epoch, counter }) => `${run}.${epoch}.${counter}`;

/**
 * Places the writes of each actor in the vector clock on a row.
 * @param {Explanation} explanation
 * @returns {{rows: object[], positions: Map<string, [number, number]>, bottom: number}} The positions are keyed by dot.
 */
function layoutRows({ clock, live }) {
  const actors = [...clock.values()].map((entry) => ({ entry, current: live.filter(({ dot }) => dot.run === entry.run && dot.epoch === entry.epoch) }))
    .sort((a, b) => b.current.length - a.current.length).slice(0, MAX_ROWS);
  const positions = new Map();
  let bottom = TOP;
  const rows = actors.map(({ entry, current }) => {
    const y = bottom + Math.max(0, current.length - 1) * ROW_HEIGHT / 2, superseded = [];
    current.forEach(({ dot }, i) => positions.set(dotId(dot), [CURRENT_X, bottom + i * ROW_HEIGHT]));
    for (let counter = entry.counter; counter > 0 && superseded.length < MAX_SUPERSEDED; counter--) {
      if (!current.some(({ dot }) => dot.counter === counter)) superseded.push({ ...entry, counter });
    }
    superseded.forEach((dot, i) => positions.set(dotId(dot), [SUPERSEDED_X - i * STEP, y]));
    bottom += Math.max(1, current.length) * ROW_HEIGHT;
    return { y, name: coordinatorOf(entry) || "unknown", current, superseded, hidden: entry.counter - current.length - superseded.length };
  });
  return { rows, positions, bottom };
}

/** @type {(live: import("./replicas.js").Version[], lastWriteWins: boolean) => string} */
function summaryText(live, lastWriteWins) {
  if (lastWriteWins) return "In this bucket the last write wins, so concurrent writes are discarded.";
  if (live.length > 1) return `${formatList(live.map((version) => version.letter))} are concurrent writes, so they are kept as siblings.`.replace(/^a/, "A");
  return "The current version supersedes all earlier writes.";
}

/** @type {(explanation: Explanation, lastWriteWins: boolean) => HTMLElement} */
export function causalityPanel(explanation, lastWriteWins) {
  const { live } = explanation, { rows, positions, bottom } = layoutRows(explanation);
  const next = [NEXT_X, (TOP + bottom - ROW_HEIGHT) / 2], edges = [];
  const addEdge = (from, to, style = "") => from && to &&
    edges.push(svg("path.edge", { class: style, d: `M${from[0] - 12} ${from[1]}C${from[0] - 34} ${from[1]} ${to[0] + 34} ${to[1]} ${to[0] + 11} ${to[1]}` }));
  const latestSuperseded = rows.flatMap((row) => row.superseded.slice(0, 1)).map(dotId);
  for (const { dot } of live) {
    const position = positions.get(dotId(dot)), ancestors = live.length === 1 && !lastWriteWins ? latestSuperseded : [];
    for (const ancestor of ancestors) addEdge(position, positions.get(ancestor));
    addEdge(next, position, "next");
  }
  const drawRow = ({ y, name, current, superseded, hidden }) => [
    svg("text.lane", { x: 0, y: y + 4 }, name),
    hidden > 0 && svg("text.axis", { x: SUPERSEDED_X - superseded.length * STEP + 10, y: y + 4, "text-anchor": "end" }, `${hidden} more`),
    superseded.map((dot) => svg("circle.superseded", { cx: positions.get(dotId(dot))[0], cy: y, r: 6, class: colourClass(name) }, svg("title", `Write ${dot.counter} on ${name} (superseded)`))),
    current.map(({ dot, deleted, letter }) => {
      const [cx, cy] = positions.get(dotId(dot));
      return svg("g.dot", { class: colourClass(name) }, svg("circle", { cx, cy, r: 12 }), svg("text", { x: cx, y: cy + 4.5 }, deleted ? "×" : letter));
    }),
  ];
  const text = summaryText(live, lastWriteWins);
  return section("causality", "Causal history", h("p.soft", text),
    svg("svg.graph", { viewBox: `0 0 ${WIDTH} ${bottom - 14}`, role: "img", "aria-label": `${text} Your write would supersede the current versions.` },
      [["coordinator", 0, "start"], ["superseded", SUPERSEDED_X + 10, "end"], ["current", CURRENT_X, "middle"], ["your write", NEXT_X, "middle"]]
        .map(([label, x, anchor]) => svg("text.axis", { x, y: 14, "text-anchor": anchor }, label)),
      edges, rows.map(drawRow), svg("circle.next-write", { cx: next[0], cy: next[1], r: 12 })),
    h("p.soft", h("small", "A line connects a write to the versions that it supersedes.")));
}
