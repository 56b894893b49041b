// The Lab's controls for network latency: the preset, and delays on one link or on all links of a node.

import { button, dropdown, form, h } from "./dom.js";

/**
 * @typedef {{round_trip_ms: number, jitter_ms: number}} Delay
 * @typedef {Delay & {from: string, to: string}} Link
 * @typedef {Delay & {node: string}} SlowNode
 * @typedef {object} ChaosState The response of GET /chaos.
 * @property {{name: string, state: string}[]} nodes
 * @property {{from: string, to: string}[]} cuts
 * @property {string} [latency] The preset.
 * @property {Link[]} [delays]
 * @property {SlowNode[]} [slow]
 * @property {Link[]} links The total of preset, delays and slow nodes.
 * @typedef {(operation: string, body: Object<string, string>) => unknown} Operate Sends POST /chaos/OPERATION.
 */

const PRESETS = {
  none: "No base latency: the nodes communicate over loopback.",
  lan: "One data centre: 0.3 ms between any two nodes.",
  zones: "Three availability zones: 1.5 ms between zones, 0.3 ms within a zone.",
  regions: "Three regions: 20, 60 and 70 ms between regions, 1 ms within a region.",
};

/** The nodes that the user has selected. An empty "to" means all other nodes. */
const selected = { from: "", to: "" };

/** @type {(delay: Delay) => string} Returns "20 ms" or "20 ± 5 ms". */
export const formatDelay = (delay) => `${+delay.round_trip_ms.toFixed(3)}${delay.jitter_ms ? ` ± ${+delay.jitter_ms.toFixed(3)}` : ""} ms`;

/** @type {(names: string[], busy: boolean, operate: Operate) => HTMLElement} */
function delayForm(names, busy, operate) {
  if (!names.includes(selected.from)) selected.from = names[0];
  const others = names.filter((name) => name !== selected.from);
  if (!others.includes(selected.to)) selected.to = "";
  /** @type {(label: string, field: "from" | "to", values: string[]) => HTMLElement} */
  const select = (label, field, values) => h("label", label,
    dropdown({ name: field }, values, selected[field], (value) => { selected[field] = value; }, (value) => value || "all other nodes"));
  // The value attribute never changes, so that a redraw does not disturb a number that is being typed.
  /** @type {(label: string, name: string, value: number) => HTMLElement} */
  const number = (label, name, value) => h("label", label, h("input", { name, value, type: "number", min: 0, step: "any", required: name === "delay" }));
  /** @param {Object<string, HTMLInputElement>} inputs */
  function setDelay({ delay, jitter }) {
    const amount = { delay: `${delay.valueAsNumber}ms`, ...(jitter.valueAsNumber > 0 && { jitter: `${jitter.valueAsNumber}ms` }) };
    if (selected.to) operate("delay", { ...selected, ...amount });
    else operate("slow", { node: selected.from, ...amount });
  }
  return form({}, setDelay,
    select("Between", "from", names), select("and", "to", ["", ...others]),
    number("Round trip (ms)", "delay", 50), number("Jitter (ms)", "jitter", 0),
    h("button", { disabled: busy }, "Set delay"));
}

/**
 * @param {ChaosState} chaos
 * @param {boolean} busy Whether an operation is in flight.
 * @param {Operate} operate
 * @returns {HTMLElement}
 */
export function latencyControls(chaos, busy, operate) {
  const preset = chaos.latency || "none";
  /** @type {(what: string, delay: Delay, operation: string, target: Object<string, string>) => HTMLElement} */
  const row = (what, delay, operation, target) => h("li", h("b", what), h("span.soft", `+ ${formatDelay(delay)}`),
    button("Remove", () => operate(operation, { ...target, delay: "0" }), { disabled: busy, "aria-label": `Remove the delay: ${what}` }));
  const added = [
    ...(chaos.delays || []).map((delay) => row(`${delay.from} – ${delay.to}`, delay, "delay", { from: delay.from, to: delay.to })),
    ...(chaos.slow || []).map((delay) => row(`All links of ${delay.node}`, delay, "slow", { node: delay.node }))];
  return h("div.latency",
    h("h2", "Network latency"),
    h("div.actions.tabs", { role: "group", "aria-label": "Latency preset" }, Object.keys(PRESETS).map((name) =>
      button(name, () => operate("latency", { latency: name }), { disabled: busy, "aria-pressed": String(name === preset) }))),
    h("p.soft", PRESETS[preset]),
    chaos.nodes.length > 1 && delayForm(chaos.nodes.map((n) => n.name), busy, operate),
    added.length > 0 && h("ul", added));
}
