// Only with "cartwheel dev --chaos": a story to follow, and the means to break things.

import { h, s, command, list, ms } from "./dom.js";
import { colour, poll, render, state, up } from "./app.js";
import { curl, keyPath, met, reason, send, text, values } from "./api.js";
import { lookUp, picture, predict } from "./data.js";
import { formatDelay, latencyControls } from "./latency.js";

const BUCKET = "lab", KEY = "tea", PATH = keyPath(BUCKET, KEY);
const lab = { explain: null, says: new Map(), asked: 0, step: 0, results: [], busy: false, last: null, wrong: "" };

async function look() {
  lab.asked = Date.now();
  lab.explain = await lookUp(BUCKET, KEY) || lab.explain;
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
    h("div", { class: "bar" }, h("h2", {}, "Break something"), h("button", { type: "button", disabled: !broken || lab.busy, onclick: restore }, "Heal all")),
    links(nodes, cuts, state.chaos.links),
    h("ul", { class: "nodes" }, nodes.map((n) => h("li", {},
      h("i", { class: `swatch ${colour(n.name)}${n.state === "running" ? "" : " away"}` }), h("b", {}, n.name), h("span", { class: "soft" }, n.state),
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
    lines.push(s("g", { class: `wire${cut ? " cut" : ""}`, role: "button", tabindex: 0, "aria-label": cut ? `${a.name} and ${b.name} are cut off from each other. Heal all network partitions` : `Cut the link between ${a.name} and ${b.name}${roundTrip}`, onclick: act, onkeydown(e) { if (e.key === "Enter" || e.key === " ") { e.preventDefault(); act(); } } },
      s("path", { class: "hit", d: line }), s("path", { d: line }), s("title", {}, cut ? "Heal all network partitions" : `Cut ${a.name} – ${b.name}${roundTrip}`)));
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
  const found = method === "GET" && ok ? `${list(values(r).map((v) => `“${text(v.data)}”`))}. ` : "";
  return { ok, r, context: r.headers.get("X-Riak-Vclock"), line: `${node} answers ${r.status}: ${ok ? `${found}${met(r.receipt, method === "GET" ? "answered" : "confirmed")}, ${ms(r.took)}.` : reason(r).split("\n")[0]}`,
    curl: curl(method, PATH + query, { at: at(node), headers, body, show: "-si" }) };
}

const alive = (names) => names.filter(up);

/** The latest context, from whoever answers. */
const context = async (node) => (await through(node, "GET", "?r=2")).context;

const steps = [
  { title: "Write to two of three",
    text: ({ o }) => `The key “${KEY}” has N = 3 copies, on ${list(o)}. All three get the write; the answer comes when W = 2 have it on their disks.`,
    act: "Write “green”", run: async ({ o }) => [await through(o[0], "PUT", "?w=2", { body: "green", context: await context(o[0]) })] },
  { title: "Read from two of three",
    text: ({ o, other }) => `Ask through another node, ${other}. It compares R = 2 copies. Two that answer and two that confirmed: of three, at least one is in both. That is R + W > N.`,
    act: "Read with R = 2", run: async ({ other }) => [await through(other, "GET", "?r=2")] },
  { title: "Lose a node",
    text: ({ o }) => `${o[2]} holds one of the copies. End its process, as a crash would.`,
    act: ({ o }) => `Kill ${o[2]}`, run: async ({ o }) => [{ ...outcome(await chaos("kill", { node: o[2] }), `${o[2]} is dead.`), curl: chaosCurl("kill", { node: o[2] }) }] },
  { title: "Write all the same",
    text: ({ o, other }) => `Two owners are left, and two are enough. A third node, such as ${other}, keeps the write for ${o[2]}.`,
    act: "Write “black”", run: async ({ o }) => [await through(o[0], "PUT", "?w=2", { body: "black", context: await context(o[0]) })] },
  { title: "Ask for all three",
    text: ({ o }) => `R = 2 finds “black”. R = 3 cannot be had from owners while ${o[2]} is away, and says so instead of guessing. The more copies you insist on, the fewer failures you survive.`,
    act: "Read with R = 2, then R = 3", run: async ({ o }) => [await through(o[1], "GET", "?r=2"), { ...await through(o[1], "GET", "?r=3&sloppy_quorum=false"), ok: true }] },
  { title: "Bring it back",
    text: ({ o }) => `Start ${o[2]}. Nobody writes again, yet its copy becomes “black”: it is handed what was kept for it. Watch the picture.`,
    act: ({ o }) => `Start ${o[2]}`, run: async ({ o }) => [{ ...outcome(await chaos("start", { node: o[2] }), `${o[2]} runs again.`), curl: chaosCurl("start", { node: o[2] }) }] },
  { title: "Two people write at once",
    text: ({ o }) => `Both have read “black”. One writes “mint” through ${o[0]}, the other “chai” through ${o[1]}. Neither has seen the other, so neither may replace the other.`,
    act: "Write both", run: async ({ o }) => { const c = await context(o[0]); return [await through(o[0], "PUT", "?w=2", { body: "mint", context: c }), await through(o[1], "PUT", "?w=2", { body: "chai", context: c }), await through(o[0], "GET", "?r=2")]; } },
  { title: "Somebody decides",
    text: () => "Whoever reads gets both, with a context that covers both. One write that sends it back replaces them.",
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
    h("h1", {}, "Why two of three are enough"),
    h("p", { class: "soft" }, "N = 3, W = 2, R = 2, on this cluster, for real."),
    h("ol", {}, steps.map((x, i) => h("li", { class: i < lab.step ? "past" : i === lab.step ? "present" : "later", "aria-current": i === lab.step && "step" },
      h("h2", {}, x.title),
      i <= lab.step && [i === lab.step && h("p", {}, say(x.text)),
        lab.results[i]?.map((r) => h("p", { class: `result${r.ok ? "" : " wrong"}` }, r.line)),
        i === lab.step && h("button", { type: "button", class: "main", disabled: lab.busy, onclick: () => run(i, who) }, say(x.act)),
        lab.results[i] && i >= lab.step - 1 && command(lab.results[i].map((r) => r.curl).join("\n"))]))),
    lab.step === steps.length && h("p", {}, "That was all. ", h("a", { href: `#/data/${BUCKET}/${KEY}` }, "See who had seen what"), ", or ", h("button", { type: "button", onclick() { Object.assign(lab, { step: 0, results: [] }); render(); } }, "begin again")));
}

export function labView() {
  if (!state.chaos) return h("p", { class: "soft" }, "This needs a cluster that may be broken: cartwheel dev --chaos");
  if (Date.now() - lab.asked > 1900) look();
  const e = lab.explain;
  if (!e) return h("p", { class: "soft" }, "Looking for the key…");
  const names = e.live.filter((x) => !x.deleted);
  return h("div", { class: "lab" }, story(e),
    h("section", { class: "key" }, h("h2", {}, `The copies of “${KEY}”`),
      state.ring && picture(e, predict(e, "write")),
      names.length > 0 && h("p", { class: "legend" }, names.map((x) => h("span", {}, h("b", { class: "letter" }, x.letter), lab.says.get(x.vtag) ?? "…"))),
      h("p", { class: "soft" }, names.length > 1 ? "Neither writer had seen the other value. " : "", "“old” is a copy that has yet to catch up; dashed, a node that stands in.")),
    breaker());
}
