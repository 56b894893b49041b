// The Lab view, which has a tutorial on quorums and the controls for fault injection. It needs "cartwheel dev --chaos".

import { curlCommand, decodeUTF8, describeReceipt, errorMessage, formatStatus, jsonRequest, keyPath, parseJSON, parseSiblings, parseValue, sendRequest } from "./api.js";
import { button, commandBox, errorText, h, section, svg, swatch } from "./dom.js";
import { keepFocus, keepFocusNearby } from "./focus.js";
import { formatList } from "./format.js";
import { awaitRepair, readRepairCounters } from "./lab-repair.js";
import { formatDelay, latencyControls } from "./latency.js";
import { poll } from "./poll.js";
import { fetchExplanation, replicaDiagram, withoutTombstones } from "./replicas.js";
import { nodeCircle } from "./ring-diagram.js";
import { isUp, scheduleRender, state } from "./state.js";

/** @import { ApiResponse } from "./api.js" */

/**
 * @typedef {object} StepResult The outcome of one request or observation of the tutorial.
 * @property {boolean} ok Whether the outcome is the one that the step teaches.
 * @property {string} line
 * @property {string} [curl]
 * @property {?string} [context]
 * @property {string} [code]
 * @property {string[]} [values] The values that a read has returned.
 * @property {() => Promise<StepResult>} [retry] Repeats a read that a network partition has spoilt.
 * @property {string} [mechanism] The repair mechanism that was observed, which the title of the step then names.
 */

const KEY = "tea", PLACE = { type: "default", bucket: "lab", key: KEY }, PATH = keyPath(PLACE);

/** The state of the Lab. valueTexts maps each vtag to the start of its value, and results has each step's StepResults. */
const lab = { explanation: null, valueTexts: new Map(), refreshedAt: 0, step: 0, results: [], busy: false, lastCommand: null, error: "" };

/** @type {import("./lab-repair.js").Counters} The counters from the time when the killed owner was last seen to be down. */
let countersWhileDown = new Map();

/** @returns {Promise<?import("./replicas.js").Explanation>} Inspects the replicas of the tutorial's key without repairing them. */
const explainKey = () => fetchExplanation(PLACE, { r: 2, w: 2, strict: false });

/** @type {(response: ApiResponse) => string[]} Returns the texts that a read has found, and keeps them for the legend. */
function rememberValues(response) {
  const values = response.code === "conflict" ? parseSiblings(response) : response.status === 200 ? [parseValue(response)] : [];
  for (const value of values) lab.valueTexts.set(value.tag, decodeUTF8(value.data).slice(0, 40));
  return values.map((value) => decodeUTF8(value.data));
}

/** Inspects the replicas of the tutorial's key, and reads the key if it has a value that the Lab has not seen. */
async function refreshKey() {
  lab.refreshedAt = Date.now();
  lab.explanation = await explainKey() || lab.explanation;
  if (lab.explanation?.live.some((version) => !version.deleted && !lab.valueTexts.has(version.vtag))) {
    rememberValues(await sendRequest("GET", PATH));
  }
  await retryLastRequest();
  scheduleRender();
}

// Fault injection.

/** @type {(operation: string, body?: object) => Promise<ApiResponse>} Sends POST /chaos/OPERATION, and then polls. */
async function runChaosOperation(operation, body = {}) {
  const path = `/chaos/${operation}`, request = jsonRequest(body);
  lab.busy = true;
  lab.lastCommand = curlCommand("POST", path, { ...request, flags: "-s" });
  lab.error = "";
  scheduleRender();
  const response = await sendRequest("POST", path, request);
  lab.busy = false;
  if (response.status === 200) state.chaos = parseJSON(response);
  else lab.error = errorMessage(response);
  scheduleRender();
  poll();
  return response;
}

/** @type {(operation: string, body?: object) => Promise<void>} Runs the operation for a button of the fault panel. */
const operate = (operation, body) => keepFocusNearby(() => runChaosOperation(operation, body));

/** @returns {boolean} Whether a link has a cut or a delay that the heal operation would remove. */
const hasLinkFaults = () => [state.chaos.cuts, state.chaos.delays, state.chaos.slow].some((faults) => faults?.length > 0);

/** Removes all cuts and delays, and resumes or starts every node that is not running. */
async function healAll() {
  if (hasLinkFaults()) await runChaosOperation("heal");
  for (const node of state.chaos.nodes) if (node.state !== "running") await runChaosOperation(node.state === "paused" ? "resume" : "start", { node: node.name });
}

/** @type {(group: string[], others: string[]) => Promise<void>} Replaces all cuts with a network partition between two groups. */
async function splitNodes(group, others) {
  const cuts = group.flatMap((from) => others.map((to) => ["cut", { from, to }])), commands = [];
  for (const [operation, body] of [["heal", { keep_delays: true }], ...cuts]) {
    if ((await runChaosOperation(operation, body)).status !== 200) return;
    commands.push(lab.lastCommand);
  }
  lab.lastCommand = commands.join("\n");
}

/** @type {(names: string[]) => HTMLElement[]} A button for each size of the smaller group. */
const splitButtons = (names) => Array.from({ length: Math.floor(names.length / 2) }, (_, i) => {
  const group = names.slice(0, i + 1), others = names.slice(i + 1);
  return button(`Split off ${formatList(group)}`, () => keepFocusNearby(() => splitNodes(group, others)), { disabled: lab.busy });
});

/** @returns {HTMLElement} */
function faultPanel() {
  const { nodes } = state.chaos, hasFaults = hasLinkFaults() || nodes.some((n) => n.state !== "running");
  const nodeButton = (name, operation, node) => button(name, () => operate(operation, { node }), { disabled: lab.busy, "aria-label": `${name} ${node}` });
  return h("section.faults",
    h("div.bar", h("h2", "Inject faults"), button("Heal all", () => keepFocusNearby(healAll), { disabled: !hasFaults || lab.busy })),
    linkDiagram(state.chaos),
    h("small", "Click a link to partition two nodes from each other."),
    h("div.actions", splitButtons(nodes.map((n) => n.name))),
    h("ul.nodes", nodes.map((n) => h("li",
      swatch(n.name, n.state === "running"), h("b", n.name), h("span.soft", n.state === "dead" ? "down" : n.state),
      h("span.actions", n.state === "dead" ? nodeButton("Start", "start", n.name)
        : [n.state === "paused" ? nodeButton("Resume", "resume", n.name) : nodeButton("Pause", "pause", n.name), nodeButton("Kill", "kill", n.name), nodeButton("Restart", "restart", n.name)])))),
    latencyControls(state.chaos, lab.busy, operate),
    errorText(lab.error),
    lab.lastCommand && commandBox(lab.lastCommand));
}

/** With more delayed links than this, their labels would overlap, so only the tooltips show the delays. */
const MAX_LABELS = 10;

/**
 * Draws the links between the nodes. Each line is a button that cuts the link, or ends all cuts.
 * @type {(chaos: import("./latency.js").ChaosState) => SVGElement}
 */
function linkDiagram({ nodes, cuts, links: delays }) {
  const positions = nodes.map((_, i) => { const a = i * 2 * Math.PI / nodes.length; return [Math.sin(a) * 92, -Math.cos(a) * 92]; });
  const isCut = (a, b) => cuts.some((c) => c.from === a && c.to === b), lines = [], labels = [];
  const delayOf = new Map(delays.map((d) => [`${d.from} ${d.to}`, d]));
  nodes.forEach((a, i) => nodes.slice(i + 1).forEach((b, k) => {
    const cut = isCut(a.name, b.name) || isCut(b.name, a.name);
    const [x1, y1] = positions[i], [x2, y2] = positions[i + 1 + k], line = `M${x1} ${y1}L${x2} ${y2}`;
    const toggle = () => lab.busy || (cut ? runChaosOperation("heal", { keep_delays: true }) : runChaosOperation("cut", { from: a.name, to: b.name }));
    const delay = delayOf.get(`${a.name} ${b.name}`), roundTrip = delay ? ` (round trip ${formatDelay(delay)})` : "";
    if (delay && delays.length <= MAX_LABELS) {
      const along = 2 * (k + 1) === nodes.length && nodes.length > 2 ? .33 : .5; // diameters cross at their midpoints
      labels.push(svg("text.round-trip", { x: x1 + (x2 - x1) * along, y: y1 + (y2 - y1) * along + 4 }, String(+delay.round_trip_ms.toFixed(1))));
    }
    const label = cut ? `${a.name} and ${b.name} are partitioned from each other. Heal all network partitions` : `Cut the link between ${a.name} and ${b.name}${roundTrip}`;
    lines.push(svg("g.wire", { class: cut && "cut", role: "button", tabindex: 0, "aria-label": label,
      onclick: toggle, onkeydown(event) { if (event.key === "Enter" || event.key === " ") { event.preventDefault(); toggle(); } } },
      svg("path.hit", { d: line }), svg("path", { d: line }), svg("title", label)));
  }));
  return svg("svg.wires", { viewBox: "-150 -118 300 236", role: "group", "aria-label": "Links between the nodes" }, lines, labels,
    labels.length > 0 && svg("text.round-trip.caption", { x: -148, y: 114 }, "Round trips in ms"),
    nodes.map((n, i) => nodeCircle({ name: n.name, role: n.state === "running" ? "idle" : "unavailable" }, positions[i], 21)));
}

// The tutorial.

/** @type {(texts: string[]) => string} */
const quoteList = (texts) => formatList(texts.map((text) => `“${text}”`));

/**
 * Reads the tutorial's key, or writes a body to it, with the given node as the coordinator.
 * @type {(node: string, query: string, options?: {body?: string, context?: ?string}) => Promise<StepResult>}
 */
async function requestVia(node, query, { body, context } = {}) {
  const method = body ? "PUT" : "GET", headers = { ...(body && { "Content-Type": "text/plain" }), ...(context && { "X-Cartwheel-Context": context }) };
  const response = await sendRequest(method, PATH + query, { via: node, headers, body });
  const values = rememberValues(response); // A read for the diagram could cause read repair.
  const ok = response.status === 204 || values.length > 0, found = values.length ? ` with ${quoteList(values)}` : "";
  const reason = ok ? "" : errorMessage(response).split(" Because: ")[0]; // The diagram shows which nodes are unreachable.
  return { ok, context: response.headers.get("X-Cartwheel-Context"), code: response.code, values,
    line: `${response.status ? `${node} returned ${formatStatus(response)}` : `The request to ${node} failed`}${ok ? `${found}. ${describeReceipt(response, body ? "write" : "read")}` : `: ${reason}`}`,
    curl: curlCommand(method, PATH + query, { via: node, headers, body, flags: "-si" }) };
}

/**
 * Reads the key, and sends requests that need its context. It stops after a read that has no context.
 * @type {(node: string, send: (context: string) => Promise<StepResult[]>) => Promise<StepResult[]>}
 */
async function withContext(node, send) {
  const read = await requestVia(node, "?r=2");
  return read.context ? send(read.context) : [read];
}

/** @type {(node: string, ...expected: string[]) => Promise<StepResult>} Reads with R = 2, and succeeds only with the expected values. */
async function readExpecting(node, ...expected) {
  const read = await requestVia(node, "?r=2");
  const matches = read.values.every((value) => expected.includes(value)) && expected.every((value) => read.values.includes(value));
  if (!read.ok || matches) return read;
  return { ...read, ok: false, line: `${read.line} This step expects ${quoteList(expected)}. Heal all faults, and start again.` };
}

/** @type {(node: string) => Promise<StepResult>} Reads the two siblings. During a network partition, a read may see only one of them. */
async function readSiblings(node) {
  const read = await readExpecting(node, "mint", "chai");
  if (read.ok || !state.chaos.cuts.length) return read;
  return { ...read, line: `${read.line.split(" This step")[0]} The siblings meet when you heal the network partition.`, retry: () => readSiblings(node) };
}

/** Completes the current step if it has failed only because of a network partition that has ended. */
async function retryLastRequest() {
  const { step } = lab, results = lab.results[step], retry = results?.at(-1).retry;
  if (!retry || lab.busy || state.chaos.cuts.length || !results.slice(0, -1).every((result) => result.ok)) return;

  const result = await retry();
  if (!result.ok || lab.results[step] !== results) return;
  lab.results[step] = results.with(-1, result);
  lab.step = step + 1;
}

/** @type {(node: string, send: () => Promise<StepResult[]>) => Promise<StepResult[]>} */
async function whileDown(node, send) {
  const isDown = state.chaos.nodes.some((n) => n.name === node && n.state === "dead");
  return isDown ? send() : [{ ok: false, line: `This step needs ${node} to be down. Click “Start again”.` }];
}

/** @type {(node: string) => Promise<StepResult[]>} Shows that a read with R = 2 succeeds, and that a strict read with R = 3 fails. */
async function compareQuorums(node) {
  const two = await readExpecting(node, "black");
  const three = await requestVia(node, "?r=3&sloppy_quorum=false");
  countersWhileDown = await readRepairCounters();
  return [two, { ...three, ok: three.code === "quorum_not_reached" }];
}

/** @type {(node: string) => Promise<StepResult[]>} Starts the killed owner, and waits until its replica has been repaired. */
async function startAndWatch(node) {
  const started = chaosResult(await runChaosOperation("start", { node }), `${node} has been started.`);
  if (!started.ok) return [started];

  lab.busy = true;
  lab.results[lab.step] = [started, { ok: true, line: `Waiting for the replica on ${node}…` }];
  scheduleRender();
  return [started, await awaitRepair(node, countersWhileDown, explainKey)];
}

/** The steps of the tutorial. Their functions receive the key's owners and one other node, which is an owner only if no other is up. */
const STEPS = [
  { title: "Write with W = 2",
    text: ({ owners }) => `The key “${KEY}” has N = 3 replicas, on ${formatList(owners)}. The coordinator sends the write to all three replicas and responds as soon as W = 2 of them have stored it.`,
    button: "Write “green”",
    run: async ({ owners }) => [await requestVia(owners[0], "?w=2", { body: "green" })] },
  { title: "Read from another node",
    text: ({ other }) => `Any node can coordinate a request. ${other} reads from R = 2 replicas. Because R + W > N, at least one of those replicas has the latest write.`,
    button: "Read with R = 2",
    run: async ({ other }) => [await readExpecting(other, "green")] },
  { title: "Kill a node",
    text: ({ owners }) => `${owners[2]} stores one of the three replicas. Kill its process to simulate a crash.`,
    button: ({ owners }) => `Kill ${owners[2]}`,
    run: async ({ owners }) => [chaosResult(await runChaosOperation("kill", { node: owners[2] }), `${owners[2]} is down.`)] },
  { title: "Write while a node is down",
    text: ({ owners, other }) => `Two owners are still up, which satisfies W = 2. ${owners.includes(other)
      ? "No node stores a hint, because hints need more than N nodes. To see hinted handoff, run “bin/cartwheel dev add” while all nodes are up, and start again."
      : `The fallback node ${other} also stores the write as a hint for ${owners[2]}.`}`,
    button: "Write “black”",
    run: ({ owners }) => whileDown(owners[2], async () => [await requestVia(owners[0], "?w=2", { body: "black" })]) },
  { title: "Try a read with R = 3",
    text: ({ owners }) => `A read with R = 2 returns “black”. A read with a strict quorum of R = 3 fails while ${owners[2]} is down. The more replicas a request requires, the fewer failures it tolerates.`,
    button: "Read with R = 2, then R = 3",
    run: ({ owners }) => whileDown(owners[2], () => compareQuorums(owners[1])) },
  { title: "Watch the repair",
    text: ({ owners }) => `Start ${owners[2]} and watch the diagram. Hinted handoff or anti-entropy delivers the missed write, so the replica on ${owners[2]} becomes “black” without another client request.`,
    button: ({ owners }) => `Start ${owners[2]}`,
    run: ({ owners }) => startAndWatch(owners[2]) },
  { title: "Write concurrently",
    text: ({ owners }) => `Two clients have read “black”. One client writes “mint” through ${owners[0]}, and the other writes “chai” through ${owners[1]}. The writes are concurrent, so Cartwheel keeps both values as siblings. A read reports them as a conflict, with the status 409.`,
    button: "Write both",
    run: ({ owners }) => withContext(owners[0], async (context) => [await requestVia(owners[0], "?w=2", { body: "mint", context }),
      await requestVia(owners[1], "?w=2", { body: "chai", context }), await readSiblings(owners[0])]) },
  { title: "Resolve the siblings",
    text: "A read returns both siblings and a context that covers them. A write that sends this context replaces both siblings with one value.",
    button: "Write “mint and chai”",
    run: ({ owners }) => withContext(owners[1], async (context) =>
      [await requestVia(owners[1], "?w=2", { body: "mint and chai", context }), await readExpecting(owners[0], "mint and chai")]) },
];

/**
 * 409 counts as a success, because it means that the node is already in the requested state.
 * @type {(response: ApiResponse, successText: string) => StepResult}
 */
const chaosResult = (response, successText) => ({ ok: response.status === 200 || response.status === 409, line: response.status === 200 ? successText : errorMessage(response), curl: lab.lastCommand });

/** @type {(index: number, roles: {owners: string[], other: string}) => Promise<void>} Advances the tutorial if the step succeeds. */
async function runStep(index, roles) {
  lab.busy = true;
  const results = await STEPS[index].run(roles);
  lab.results[index] = results;
  lab.busy = false;
  if (results.every((result) => result.ok)) lab.step = index + 1;
  refreshKey(); // The next step does not wait for the diagram.
}

/** @returns {?HTMLElement} The button of the current step, or the link that follows the last step. */
const nextControl = () => document.querySelector(".tutorial button.main, .tutorial .actions a");

/** @type {(explanation: import("./replicas.js").Explanation) => HTMLElement} */
function tutorialPanel(explanation) {
  const owners = explanation.owners.map((owner) => owner.name), other = explanation.preference.slice(owners.length).find(isUp) || owners[1], roles = { owners, other };
  const resolve = (text) => typeof text === "function" ? text(roles) : text;
  return h("section.tutorial",
    h("h1", "Quorums, step by step"),
    h("p.soft", "Each step sends real requests to this cluster, with N = 3, R = 2 and W = 2."),
    h("ol", STEPS.map((step, i) => h("li", { class: i < lab.step ? "past" : i === lab.step ? "present" : "later", "aria-current": i === lab.step && "step" },
      h("h2", [step.title, lab.results[i]?.at(-1).mechanism].filter(Boolean).join(": ")),
      i <= lab.step && [i === lab.step && h("p", resolve(step.text)),
        lab.results[i]?.map((result) => h("p.result", { class: !result.ok && "error" }, result.line)),
        i === lab.step && button(resolve(step.button), () => keepFocus(() => runStep(i, roles), nextControl), { class: "main", disabled: lab.busy }),
        lab.results[i]?.[0].curl && i >= lab.step - 1 && commandBox(lab.results[i].flatMap((result) => result.curl ?? []).join("\n"))]))),
    lab.step > 0 && h("p.actions",
      lab.step === STEPS.length && ["You have completed all steps.", h("a", { href: `#/data/lab/${KEY}` }, "Open the key in the Data view")],
      button("Start again", () => keepFocus(() => Object.assign(lab, { step: 0, results: [] }), nextControl), { disabled: lab.busy })));
}

/** @returns {HTMLElement} The way to the Lab from the console of a node, which cannot inject faults. */
function directionsPanel() {
  return h("section.tutorial.directions",
    h("h1", "Quorums, step by step"),
    h("p", "In the Lab, you kill and partition the nodes of a local cluster, and watch quorums, hinted handoff and siblings."),
    state.labURL ? h("p", h("a", { href: state.labURL }, "Open the Lab"), ". It has its own address, so that it keeps working when you kill this node.") : [
      h("p", "This cluster does not allow fault injection. If you started it with “make run”, press Ctrl-C there, which deletes its temporary data, and run this command. A link to the Lab then appears here."),
      commandBox("make run ARGS='--chaos --nodes 4'"),
      h("p.soft", "With an installed binary, run “cartwheel dev --chaos --nodes 4”. Hinted handoff needs the fourth node.")]);
}

/** @returns {HTMLElement} */
export function labView() {
  if (!state.chaos) return directionsPanel();
  if (Date.now() - lab.refreshedAt > 1900) refreshKey();
  const explanation = lab.explanation;
  if (!explanation) return h("p.soft", "Loading…");
  const values = withoutTombstones(explanation.live);
  return h("div.lab", tutorialPanel(explanation),
    section("key", `Replicas of the key “${KEY}”`,
      state.ring && replicaDiagram(explanation, explanation.write),
      values.length > 0 && h("p.legend", values.map((version) => h("span", h("b.letter", version.letter), lab.valueTexts.get(version.vtag) ?? "…"))),
      h("p.soft", "The letter on each owner shows which value it stores. A “stale” replica has missed a write. A dashed line leads to a fallback node, and a node that is down is struck through.")),
    faultPanel());
}
