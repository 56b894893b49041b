// The entry point of the web console. It maps the URL fragment to a view, and renders the header and that view.
//
// poll.js copies the cluster's status into state.js. Every input, every request below /v1 and any other change calls scheduleRender,
// which runs render below. A view is a function that builds elements from the state, and dom.js patches them into the document. The views
// are cluster.js, node.js, data.js and lab.js, and all requests go through api.js. No module may import this one, and a test rejects
// import cycles.

import { session, signInView, signOut } from "./auth.js";
import { clusterView } from "./cluster.js";
import { dataView, openData } from "./data.js";
import { button, h, patchChildren } from "./dom.js";
import { formatDuration } from "./format.js";
import { assessHealth } from "./health.js";
import { labView } from "./lab.js";
import { cancelListing } from "./listing.js";
import { nodeView } from "./node.js";
import { poll } from "./poll.js";
import { scheduleRender, setRenderer, state } from "./state.js";

const { dataset } = document.documentElement;

/** The health that was last announced to screen readers. */
let announcedTitle = "";

/** Whether the node may belong to "cartwheel dev". Other clusters cannot have a Lab. */
const isLocal = ["127.0.0.1", "localhost"].includes(location.hostname);

/** @type {(id: string) => string} */
function tabLink(id) {
  if (id === "lab" && state.labURL) return state.labURL;
  if (id === "data" && state.view !== id) return state.lastDataLink;
  return id === "cluster" ? "#/" : `#/${id}`;
}

function render() {
  const health = assessHealth();
  const tabs = [["cluster", "Cluster"], ["data", "Data"], ["lab", "Lab"]].filter(([id]) => !session.signInRequired && (id !== "lab" || state.chaos || isLocal));
  patchChildren(document.getElementById("top"),
    h("a.brand", { href: "#/" }, h("img", { src: "mark.svg", alt: "", width: 22 }), h("span", "Cartwheel")),
    h("nav", { "aria-label": "Views" }, tabs.map(([id, name]) => h("a", {
      href: tabLink(id),
      "aria-current": (state.view === "node" ? "cluster" : state.view) === id && "page" }, name))),
    state.view !== "cluster" && !session.signInRequired && h("a.pill", { class: health.level, href: "#/" }, h("i.mark"), health.short),
    h("span.source", session.signInRequired ? "" : state.rateLimited ? "Rate limited, retrying"
      : state.disconnectedSince ? `No response for ${formatDuration((Date.now() - state.disconnectedSince) / 1000)}`
        : state.cluster ? `Connected to ${state.cluster.node}` : "Connecting…"),
    !!session.token && button("Sign out", signOut, { class: "quiet" }),
    button("", toggleTheme, { class: "quiet theme", "aria-label": "Switch between the light and dark theme" }));
  patchChildren(document.getElementById("warnings"), [...new Set(state.warnings.values())].map((text) => h("p.notice.warn", text)));
  patchChildren(document.getElementById("main"), session.signInRequired ? signInView(() => { applyRoute(); poll(); })
    : state.cluster || state.disconnectedSince ? { cluster: clusterView, node: nodeView, data: dataView, lab: labView }[state.view](health)
      : h("p.soft", "Connecting to the node…"));
  document.title = session.signInRequired || health.level === "good" ? "Cartwheel" : `${health.short} – Cartwheel`;
  if (announcedTitle !== health.title) document.getElementById("announcer").textContent = announcedTitle = health.title;
}

/** Switches between the light and the dark theme, and saves the choice. */
function toggleTheme() {
  const dark = dataset.theme ? dataset.theme === "dark" : matchMedia("(prefers-color-scheme: dark)").matches;
  dataset.theme = dark ? "light" : "dark";
  try { localStorage.setItem("cartwheel-theme", dataset.theme); } catch { /* storage may be disabled */ }
}

/** Opens the view that the URL fragment names: #/, #/node/NAME, #/data/BUCKET/KEY or #/lab. */
function applyRoute() {
  const [path, query] = location.hash.replace(/^#\/?/, "").split("?"), [view, ...segments] = path.split("/");
  const names = segments.map((segment) => { try { return decodeURIComponent(segment); } catch { return segment; } });
  Object.assign(state, { view: ["node", "data", "lab"].includes(view) ? view : "cluster", node: names[0] || "", highlightedMember: null, hoveredPartition: null });
  state.warnings.clear();
  if (state.view === "data") {
    state.lastDataLink = location.hash;
    openData(names[0], names[1], new URLSearchParams(query).get("type") || undefined);
  } else cancelListing();
  scheduleRender();
}

try { dataset.theme = localStorage.getItem("cartwheel-theme") ?? ""; } catch { /* storage may be disabled */ }
// Following the skip link would change the URL fragment, and therefore the view.
document.querySelector(".skip").onclick = (event) => { event.preventDefault(); document.getElementById("main").focus(); };
addEventListener("hashchange", () => { applyRoute(); scrollTo(0, 0); });
document.addEventListener("visibilitychange", () => { if (!document.hidden) poll(); });
for (const type of ["click", "input", "change", "submit"]) addEventListener(type, scheduleRender, true);
setRenderer(render);
applyRoute();
poll();
