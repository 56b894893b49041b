// Only with "cartwheel dev --chaos": a story to follow, and the means to break things.

import { h, s, command, list } from "./dom.js";
import { colour, poll, render, state, up } from "./app.js";
import { curl, keyPath, met, reason, send, text, values } from "./api.js";
import { formatDelay, latencyControls } from "./latency.js";
import { explain, predict, replicaDiagram } from "./replicas.js";

const BUCKET = "lab", KEY = "tea", PATH = keyPath(BUCKET, KEY);
const lab = { explain: null, says: new Map(), asked: 0, step: 0, results: [], busy: false, last: null, wrong: "" };

async function look() {
  lab.asked = Date.now();
  lab.explain = await explain({ type: "default", bucket: BUCKET, key: KEY }, { r: 2, w: 2, strict: false }) || lab.explain;
  if (lab.explain?.live.some((x) => !x.deleted && !lab.says.has(x.vtag))) {
    const r = await send("GET", PATH, { headers: { Accept: "multipart/mixed, */*;q=0.5" } });
    if (r.status === 200 || r.status === 300) for (const v of values(r)) lab.says.set(v.tag, text(v.data).slice(0, 40));
  }
  render();
}

// ---- breaking things ------------------------------------------------------------------------

const chaosCurl = (operation, body) => curl("POST", `/chaos/${operation}`, { show: "-s", body: JSON.stringify(body) });

async function chaos(operation, body = {}) {
  lab.busy = true;
  lab.last = chaosCurl(operation, body);
  lab.wrong = "";
  render();
  const r = await send("POST", `/chaos/${operation}`, { headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
  lab.busy = false;
  if (r.status === 200) state.chaos = JSON.parse(text(r.data));
  else lab.wrong = reason(r);
  render();
  poll();
  return r;
}

/** @returns {boolean} Whether a link has a cut or a delay that the heal operation would remove. */
const hasLinkFaults = () => [state.chaos.cuts, state.chaos.delays, state.chaos.slow].some((faults) => faults?.length > 0);

async function restore() {
  if (hasLinkFaults()) await chaos("heal");
  for (const n of state.chaos.nodes) if (n.state !== "running") await chaos(n.state === "paused" ? "resume" : "start", { node: n.name });
}

function breaker() {
  const { nodes, cuts } = state.chaos, broken = hasLinkFaults() || nodes.some((n) => n.state !== "running");
  const act = (name, operation, node) => h("button", { type: "button", disabled: lab.busy, onclick: () => chaos(operation, { node }), "aria-label": `${name} ${node}` }, name);
  return h("section", { class: "breaker" },
    h("div", { class: "bar" }, h("h2", {}, "Inject faults"), h("button", { type: "button", disabled: !broken || lab.busy, onclick: restore }, "Heal all")),
    links(nodes, cuts, state.chaos.links),
    h("small", {}, "Click a link to partition two nodes from each other."),
    h("ul", { class: "nodes" }, nodes.map((n) => h("li", {},
      h("i", { class: `swatch ${colour(n.name)}${n.state === "running" ? "" : " away"}` }), h("b", {}, n.name), h("span", { class: "soft" }, n.state === "dead" ? "down" : n.state),
      h("span", { class: "actions" }, n.state === "dead" ? act("Start", "start", n.name)
        : [n.state === "paused" ? act("Resume", "resume", n.name) : act("Pause", "pause", n.name), act("Kill", "kill", n.name), act("Restart", "restart", n.name)])))),
    latencyControls(state.chaos, lab.busy, chaos),
    lab.wrong && h("p", { class: "wrong", role: "alert" }, lab.wrong),
    lab.last && command(lab.last));
}

/** With more delayed links than this, their labels would overlap, so only the tooltips show the delays. */
const MAX_LABELS = 10;

/**
 * Draws the links between the nodes. Each line is a button that cuts the link, or ends all cuts.
 * @param {{name: string, state: string}[]} nodes
 * @param {{from: string, to: string}[]} cuts
 * @param {import("./latency.js").Link[]} delays
 * @returns {SVGElement}
 */
function links(nodes, cuts, delays) {
  const place = nodes.map((_, i) => { const a = i * 2 * Math.PI / nodes.length; return [Math.sin(a) * 92, -Math.cos(a) * 92]; });
  const gone = (a, b) => cuts.some((c) => c.from === a && c.to === b), lines = [], labels = [];
  const delayOf = new Map(delays.map((d) => [`${d.from} ${d.to}`, d]));
  nodes.forEach((a, i) => nodes.slice(i + 1).forEach((b, k) => {
    const there = gone(a.name, b.name), back = gone(b.name, a.name), cut = there || back;
    const [x1, y1] = place[i], [x2, y2] = place[i + 1 + k], line = `M${x1.toFixed(1)} ${y1.toFixed(1)}L${x2.toFixed(1)} ${y2.toFixed(1)}`;
    const act = () => lab.busy || (cut ? chaos("heal", { keep_delays: true }) : chaos("cut", { from: a.name, to: b.name }));
    const delay = delayOf.get(`${a.name} ${b.name}`), roundTrip = delay ? ` (round trip ${formatDelay(delay)})` : "";
    if (delay && delays.length <= MAX_LABELS) {
      const along = 2 * (k + 1) === nodes.length && nodes.length > 2 ? .33 : .5; // diameters cross at their midpoints
      labels.push(s("text", { class: "round-trip", "text-anchor": "middle", x: (x1 + (x2 - x1) * along).toFixed(1), y: (y1 + (y2 - y1) * along + 4).toFixed(1) }, String(+delay.round_trip_ms.toFixed(1))));
    }
    lines.push(s("g", { class: `wire${cut ? " cut" : ""}`, role: "button", tabindex: 0, "aria-label": cut ? `${a.name} and ${b.name} are partitioned from each other. Heal all network partitions` : `Cut the link between ${a.name} and ${b.name}${roundTrip}`, onclick: act, onkeydown(e) { if (e.key === "Enter" || e.key === " ") { e.preventDefault(); act(); } } },
      s("path", { class: "hit", d: line }), s("path", { d: line }), s("title", {}, cut ? "Heal all network partitions" : `Cut the link between ${a.name} and ${b.name}${roundTrip}`)));
  }));
  return s("svg", { class: "wires", viewBox: "-150 -118 300 236", role: "group", "aria-label": "Links between the nodes" }, lines, labels,
    labels.length > 0 && s("text", { class: "round-trip", x: -148, y: 114 }, "Round trips in ms"),
    nodes.map((n, i) => s("g", { class: `spot ${n.state === "running" ? "idle" : "away"} ${colour(n.name)}`, transform: `translate(${place[i].map((v) => v.toFixed(1)).join(" ")})` }, s("circle", { r: 21 }), s("text", { "text-anchor": "middle", y: 5 }, n.name))));
}

// ---- the story ------------------------------------------------------------------------------

const at = (node) => state.cluster.members.find((m) => m.name === node)?.http;
const PLAIN = { "Content-Type": "text/plain" };

/** Sends through one node and says what came of it. */
async function through(node, method, query, { body, context } = {}) {
  const headers = { ...(method === "PUT" && PLAIN), ...(context && { "X-Riak-Vclock": context }), ...(method === "GET" && { Accept: "multipart/mixed, */*;q=0.5" }) };
  const r = await send(method, PATH + query, { via: node, headers, body });
  const ok = r.status && r.status < 400;
  const found = method === "GET" && ok ? ` with ${list(values(r).map((v) => `“${text(v.data)}”`))}` : "";
  return { ok, r, context: r.headers.get("X-Riak-Vclock"), line: `${r.status ? `${node} returned ${r.status}` : `The request to ${node} failed`}${ok ? `${found}. ${met(r, method === "GET" ? "read" : "write")}` : `: ${reason(r).split("\n")[0]}`}`,
    curl: curl(method, PATH + query, { at: at(node), headers, body, show: "-si" }) };
}

const alive = (names) => names.filter(up);

/** The latest context, from whoever answers. */
const context = async (node) => (await through(node, "GET", "?r=2")).context;

const steps = [
  { title: "Write with W = 2",
    text: ({ o }) => `The key “${KEY}” has N = 3 replicas, on ${list(o)}. The coordinator sends the write to all three replicas and responds as soon as W = 2 of them have stored it.`,
    act: "Write “green”", run: async ({ o }) => [await through(o[0], "PUT", "?w=2", { body: "green", context: await context(o[0]) })] },
  { title: "Read from another node",
    text: ({ o, other }) => `Any node can coordinate a request. ${other} reads from R = 2 replicas. Because R + W > N, at least one of those replicas has the latest write.`,
    act: "Read with R = 2", run: async ({ other }) => [await through(other, "GET", "?r=2")] },
  { title: "Kill a node",
    text: ({ o }) => `${o[2]} stores one of the three replicas. Kill its process to simulate a crash.`,
    act: ({ o }) => `Kill ${o[2]}`, run: async ({ o }) => [{ ...outcome(await chaos("kill", { node: o[2] }), `${o[2]} is down.`), curl: chaosCurl("kill", { node: o[2] }) }] },
  { title: "Write while a node is down",
    text: ({ o }) => `Two owners are still up, which satisfies W = 2. If the cluster has more than three nodes, a fallback node also stores the write as a hint for ${o[2]}.`,
    act: "Write “black”", run: async ({ o }) => [await through(o[0], "PUT", "?w=2", { body: "black", context: await context(o[0]) })] },
  { title: "Try a read with R = 3",
    text: ({ o }) => `A read with R = 2 returns “black”. A read with a strict quorum of R = 3 fails while ${o[2]} is down. The more replicas a request requires, the fewer failures it tolerates.`,
    act: "Read with R = 2, then R = 3", run: async ({ o }) => [await through(o[1], "GET", "?r=2"), { ...await through(o[1], "GET", "?r=3&sloppy_quorum=false"), ok: true }] },
  { title: "Watch hinted handoff",
    text: ({ o }) => `Start ${o[2]} and watch the diagram. Hinted handoff or anti-entropy delivers the missed write, so the replica on ${o[2]} becomes “black” without another client request.`,
    act: ({ o }) => `Start ${o[2]}`, run: async ({ o }) => [{ ...outcome(await chaos("start", { node: o[2] }), `${o[2]} has been started.`), curl: chaosCurl("start", { node: o[2] }) }] },
  { title: "Write concurrently",
    text: ({ o }) => `Two clients have read “black”. One client writes “mint” through ${o[0]}, and the other writes “chai” through ${o[1]}. The writes are concurrent, so Cartwheel keeps both values as siblings.`,
    act: "Write both", run: async ({ o }) => { const c = await context(o[0]); return [await through(o[0], "PUT", "?w=2", { body: "mint", context: c }), await through(o[1], "PUT", "?w=2", { body: "chai", context: c }), await through(o[0], "GET", "?r=2")]; } },
  { title: "Resolve the siblings",
    text: () => "A read returns both siblings and a context that covers them. A write that sends this context replaces both siblings with one value.",
    act: "Write “mint and chai”", run: async ({ o }) => [await through(o[1], "PUT", "?w=2", { body: "mint and chai", context: await context(o[1]) }), await through(o[0], "GET", "?r=2")] },
];

/** 409 says that the node is in that state already. */
const outcome = (r, words) => ({ ok: r.status === 200 || r.status === 409, line: r.status === 200 ? words : reason(r) });

async function run(i, who) {
  lab.busy = true;
  render();
  const got = await steps[i].run(who);
  lab.results[i] = got;
  lab.busy = false;
  if (got.every((x) => x.ok)) lab.step = i + 1;
  await look();
}

function story(e) {
  const o = e.owners.map((x) => x.name), other = alive(e.preference.slice(o.length))[0] || o[1], who = { o, other };
  const say = (f) => typeof f === "function" ? f(who) : f;
  return h("section", { class: "story" },
    h("h1", {}, "Quorums, step by step"),
    h("p", { class: "soft" }, "Each step sends real requests to this cluster, with N = 3, R = 2 and W = 2."),
    h("ol", {}, steps.map((x, i) => h("li", { class: i < lab.step ? "past" : i === lab.step ? "present" : "later", "aria-current": i === lab.step && "step" },
      h("h2", {}, x.title),
      i <= lab.step && [i === lab.step && h("p", {}, say(x.text)),
        lab.results[i]?.map((r) => h("p", { class: `result${r.ok ? "" : " wrong"}` }, r.line)),
        i === lab.step && h("button", { type: "button", class: "main", disabled: lab.busy, onclick: () => run(i, who) }, say(x.act)),
        lab.results[i] && i >= lab.step - 1 && command(lab.results[i].map((r) => r.curl).join("\n"))]))),
    lab.step === steps.length && h("p", { class: "actions" }, "You have completed all steps.", h("a", { href: `#/data/${BUCKET}/${KEY}` }, "Open the key in the Data view"), h("button", { type: "button", onclick() { Object.assign(lab, { step: 0, results: [] }); render(); } }, "Start again")));
}

export function labView() {
  if (!state.chaos) return h("p", { class: "soft" }, "The Lab needs a local cluster with fault injection. Start one with “cartwheel dev --chaos”.");
  if (Date.now() - lab.asked > 1900) look();
  const e = lab.explain;
  if (!e) return h("p", { class: "soft" }, "Loading…");
  const names = e.live.filter((x) => !x.deleted);
  return h("div", { class: "lab" }, story(e),
    h("section", { class: "key" }, h("h2", {}, `Replicas of the key “${KEY}”`),
      state.ring && replicaDiagram(e, predict(e, "write")),
      names.length > 0 && h("p", { class: "legend" }, names.map((x) => h("span", {}, h("b", { class: "letter" }, x.letter), lab.says.get(x.vtag) ?? "…"))),
      h("p", { class: "soft" }, names.length > 1 ? "These values are siblings from concurrent writes. " : "",
        "The letter on each owner shows which value it stores. A “stale” replica has missed a write. A dashed line leads to a fallback node, and a node that is down is struck through.")),
    breaker());
}
