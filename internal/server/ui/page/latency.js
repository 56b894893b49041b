// The Lab's controls for network latency: the preset, and delays on one link or on all links of a node.

import { h } from "./dom.js";
import { scheduleRender } from "./state.js";

/**
 * @typedef {{round_trip_ms: number, jitter_ms: number}} Delay
 * @typedef {Delay & {from: string, to: string}} Link
 * @typedef {Delay & {node: string}} SlowNode
 * @typedef {object} ChaosState The response of GET /chaos.
 * @property {{name: string}[]} nodes
 * @property {string} [latency] The preset.
 * @property {Link[]} [delays]
 * @property {SlowNode[]} [slow]
 * @property {Link[]} links The total of preset, delays and slow nodes.
 * @typedef {(operation: string, body: Object<string, string>) => unknown} Operate Sends POST /chaos/OPERATION.
 */

/** The presets, with their descriptions. */
const PRESETS = {
  none: "No base latency: the nodes communicate over loopback.",
  lan: "One data centre: 0.3 ms between any two nodes.",
  zones: "Three availability zones: 1.5 ms between zones, 0.3 ms within a zone.",
  regions: "Three regions: 20, 60 and 70 ms between regions, 1 ms within a region.",
};

/** The nodes that the user has selected. An empty "to" means all other nodes. */
const form = { from: "", to: "" };

/**
 * Formats a delay as "20 ms" or "20 ± 5 ms".
 * @param {Delay} delay
 * @returns {string}
 */
export const formatDelay = (delay) => `${+delay.round_trip_ms.toFixed(3)}${delay.jitter_ms ? ` ± ${+delay.jitter_ms.toFixed(3)}` : ""} ms`;

/**
 * Builds the form that adds a delay.
 * @param {string[]} names The names of the nodes.
 * @param {boolean} busy
 * @param {Operate} operate
 * @returns {HTMLElement}
 */
function delayForm(names, busy, operate) {
  if (!names.includes(form.from)) form.from = names[0];
  const others = names.filter((name) => name !== form.from);
  if (!others.includes(form.to)) form.to = "";
  /** @type {(label: string, field: "from" | "to", values: string[]) => HTMLElement} */
  const select = (label, field, values) => h("label", {}, label,
    h("select", { name: field, onchange(event) { form[field] = event.target.value; scheduleRender(); } },
      values.map((value) => h("option", { value, selected: value === form[field] }, value || "all other nodes"))));
  // The value attribute never changes, so that a redraw does not disturb a number that is being typed.
  /** @type {(label: string, name: string, value: number) => HTMLElement} */
  const number = (label, name, value) => h("label", {}, label, h("input", { name, value, type: "number", min: 0, step: "any", required: name === "delay" }));
  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    const { delay, jitter } = event.currentTarget.elements;
    const amount = { delay: `${delay.valueAsNumber}ms`, ...(jitter.valueAsNumber > 0 && { jitter: `${jitter.valueAsNumber}ms` }) };
    if (form.to) operate("delay", { from: form.from, to: form.to, ...amount });
    else operate("slow", { node: form.from, ...amount });
  }
  return h("form", { onsubmit },
    select("Between", "from", names), select("and", "to", ["", ...others]),
    number("Round trip (ms)", "delay", 50), number("Jitter (ms)", "jitter", 0),
    h("button", { type: "submit", disabled: busy }, "Set delay"));
}

/**
 * Builds the latency section of the Lab.
 * @param {ChaosState} chaos
 * @param {boolean} busy Whether an operation is in flight.
 * @param {Operate} operate
 * @returns {HTMLElement}
 */
export function latencyControls(chaos, busy, operate) {
  const preset = chaos.latency || "none";
  /** @type {(what: string, delay: Delay, operation: string, target: Object<string, string>) => HTMLElement} */
  const row = (what, delay, operation, target) => h("li", {}, h("b", {}, what), h("span", { class: "soft" }, `+ ${formatDelay(delay)}`),
    h("button", { type: "button", disabled: busy, "aria-label": `Remove the delay: ${what}`, onclick: () => operate(operation, { ...target, delay: "0" }) }, "Remove"));
  const added = [
    ...(chaos.delays || []).map((delay) => row(`${delay.from} – ${delay.to}`, delay, "delay", { from: delay.from, to: delay.to })),
    ...(chaos.slow || []).map((delay) => row(`All links of ${delay.node}`, delay, "slow", { node: delay.node }))];
  return h("div", { class: "latency" },
    h("h2", {}, "Network latency"),
    h("div", { class: "actions", role: "group", "aria-label": "Latency preset" }, Object.keys(PRESETS).map((name) =>
      h("button", { type: "button", disabled: busy, "aria-pressed": String(name === preset), onclick: () => operate("latency", { latency: name }) }, name))),
    h("p", { class: "soft" }, PRESETS[preset]),
    chaos.nodes.length > 1 && delayForm(chaos.nodes.map((n) => n.name), busy, operate),
    added.length > 0 && h("ul", {}, added));
}
