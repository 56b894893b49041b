// State, polling and navigation. A view is a function from the state to elements.

import { h, s, show, ago } from "./dom.js";
import { json, parsed, send } from "./api.js";
import { session, signInView, signOut } from "./token.js";
import { verdict } from "./verdict.js";
import { clusterView } from "./cluster.js";
import { nodeView } from "./node.js";
import { dataView, openData } from "./data.js";
import { cancelListing } from "./listing.js";
import { labView } from "./lab.js";

const EVERY = 2000, KEEP = 900; // ms between questions; seconds of history

export const state = {
  cluster: null, nodes: new Map(), ring: null, change: null, chaos: null,
  series: {}, events: [], now: 0, lost: 0, limited: false, round: 0, // of questions
  view: "cluster", node: "", place: "#/data", pick: null, part: null, cursor: null, marks: null, span: 300,
};

const order = new Intl.Collator("en", { numeric: true });
let sorted = [], from = null; // the members' names, and what they were taken from: colours are asked for hundreds of times a frame

/** The class that gives a member its colour: the same in every view. */
export function colour(name) {
  const members = state.ring?.members || state.cluster?.members;
  if (members && from !== members) [sorted, from] = [members.map((m) => m.name ?? m).sort(order.compare), members];
  return "m" + Math.max(0, sorted.indexOf(name)) % 10;
}

/** Whether this node gets answers from a member. */
export const heard = (name) => state.nodes.get(name)?.answers !== false;

/** Whether a member is there: it answers this node, or others do not miss it. */
export const up = (name) => {
  const m = state.cluster?.members.find((x) => x.name === name);
  return !!m?.alive && (heard(name) || [...state.nodes.values()].some((n) => n.answers && n.name !== state.cluster.node && n.silent?.includes(name) === false));
};

let since = 0, planned = 0;

export async function poll() {
  clearTimeout(planned);
  if (session.wanted) return render(); // each refusal would go into the audit log
  // A node is not asked for /chaos, which it does not have: browsers note every 404.
  state.chaos ??= (await json("front.json"))?.chaos === false ? false : null;
  const chaosBefore = state.chaos;
  const [answer, nodes, history, change, chaos] = await Promise.all([
    send("GET", "/cluster", { timeout: 5000 }), json("/cluster/nodes"), json(`/cluster/history?since=${since}`), json("/cluster/change"),
    state.chaos !== false ? json("/chaos") : false]);
  const body = parsed(answer), cluster = body?.node ? body : null; // a proxy's maintenance response may be JSON too
  if (cluster) Object.assign(state, { cluster, lost: 0 });
  else if (answer.status !== 401 && answer.status !== 429) state.lost ||= Date.now();
  state.limited = answer.status === 429;
  // The responding node may never have heard from a member that is down. The console then keeps the last report that it has seen.
  if (nodes?.nodes) state.nodes = new Map(nodes.nodes.map((n) => [n.name, n.answers || n.seen ? n : { ...n, ...state.nodes.get(n.name), answers: false }]));
  if (history?.series) {
    state.now = history.now;
    for (const [name, rows] of Object.entries(history.series)) {
      state.series[name] = [...(state.series[name] || []), ...rows].filter((r) => r[0] > history.now - KEEP);
      for (const r of rows) since = Math.max(since, r[0]);
    }
    const known = state.events.at(-1)?.t || 0;
    state.events = [...state.events, ...history.events.filter((e) => e.t > known)].slice(-200);
  }
  // With delayed links a poll is slow, so an operation in the Lab may have returned a newer state in the meantime.
  if (cluster && state.chaos === chaosBefore) state.chaos = chaos || (state.chaos ? state.chaos : false); // a control that never answered is not there
  if (cluster && state.ring?.ring_version !== cluster.ring_version) state.ring = await json("/cluster/ring");
  if (cluster) state.change = change;
  state.round++;
  render();
  if (!document.hidden) planned = setTimeout(poll, EVERY);
}

let waiting = false;

/** Draws at the next frame, once. */
export function render() {
  if (waiting) return;
  waiting = true;
  requestAnimationFrame(() => { waiting = false; draw(); });
}

export function set(change) {
  if (Object.entries(change).every(([k, v]) => state[k] === v)) return;
  Object.assign(state, change);
  render();
}

let said = "";

function draw() {
  const v = verdict(state, up);
  const tabs = [["cluster", "Cluster"], ["data", "Data"], ["lab", "Lab"]].filter(([id]) => !session.wanted && (id !== "lab" || state.chaos));
  show(document.getElementById("top"),
    h("a", { class: "brand", href: "#/" }, s("svg", { viewBox: "0 0 32 32", "aria-hidden": "true" }, [[0, 66], [72, 138], [144, 210], [216, 282], [288, 354]].map(([a, b], i) => s("path", { class: "m" + i, d: arc(a, b) }))), h("span", {}, "Cartwheel")),
    h("nav", { "aria-label": "Views" }, tabs.map(([id, name]) => h("a", { href: id === "data" && state.view !== id ? state.place : `#/${id === "cluster" ? "" : id}`, "aria-current": (state.view === "node" ? "cluster" : state.view) === id && "page" }, name))),
    state.view !== "cluster" && !session.wanted && h("a", { class: `pill ${v.level}`, href: "#/" }, h("i", { class: "mark" }), v.short),
    h("span", { class: "source" }, session.wanted ? "" : state.limited ? "Rate limited, retrying" : state.lost ? `No response for ${ago((Date.now() - state.lost) / 1000)}` : state.cluster ? `Connected to ${state.cluster.node}` : "Connecting…"),
    !!session.token && h("button", { type: "button", class: "quiet", onclick: signOut }, "Sign out"),
    h("button", { type: "button", class: "quiet theme", onclick: theme, "aria-label": "Switch between the light and dark theme" }, s("svg", { viewBox: "0 0 16 16", "aria-hidden": "true" }, s("circle", { cx: 8, cy: 8, r: 6.5 }), s("path", { d: "M8 1.500a6.500 6.500 0 0 1 0 13z" }))));
  show(document.getElementById("main"), session.wanted ? signInView(() => { route(); poll(); }) : state.cluster || state.lost ? { cluster: clusterView, node: nodeView, data: dataView, lab: labView }[state.view](v) : h("p", { class: "soft" }, "Connecting to the node…"));
  document.title = session.wanted || v.level === "good" ? "Cartwheel" : `${v.short} – Cartwheel`;
  if (said !== v.title) document.getElementById("spoken").textContent = said = v.title;
}

function arc(a, b) {
  const p = (d) => `${(16 + 12 * Math.sin(d * Math.PI / 180)).toFixed(1)} ${(16 - 12 * Math.cos(d * Math.PI / 180)).toFixed(1)}`;
  return `M${p(a)}A12 12 0 0 1 ${p(b)}`;
}

function theme() {
  const dark = getComputedStyle(document.documentElement).getPropertyValue("color-scheme").trim() === "dark" || (!document.documentElement.dataset.theme && matchMedia("(prefers-color-scheme: dark)").matches);
  document.documentElement.dataset.theme = dark ? "light" : "dark";
  try { localStorage.setItem("cartwheel-theme", document.documentElement.dataset.theme); } catch { /* private windows */ }
}

function route() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?"), [view, ...rest] = path.split("/");
  const names = rest.map((x) => { try { return decodeURIComponent(x); } catch { return x; } });
  Object.assign(state, { view: ["node", "data", "lab"].includes(view) ? view : "cluster", node: names[0] || "", pick: null, part: null });
  if (state.view === "data") {
    state.place = location.hash; // where the tab leads back to
    openData(names[0], names[1], new URLSearchParams(query).get("type") || undefined);
  } else cancelListing();
  render();
}

try { const t = localStorage.getItem("cartwheel-theme"); if (t) document.documentElement.dataset.theme = t; } catch { /* private windows */ }
document.querySelector(".skip").onclick = (e) => { e.preventDefault(); document.getElementById("main").focus(); }; // the address says where one is
addEventListener("hashchange", () => { route(); scrollTo(0, 0); });
document.addEventListener("visibilitychange", () => { if (!document.hidden) poll(); });
route();
poll();
