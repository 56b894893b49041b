// The declared indexes of a bucket, and the form that queries them.

import { bucketsPath, curlCommand, dataLink, errorMessage, parseJSON, sendRequest } from "./api.js";
import { commandBox, h, table } from "./dom.js";
import { escapeInvisible } from "./format.js";
import { entryName, entryOf } from "./listing.js";
import { scheduleRender } from "./state.js";

const PAGE_SIZE = 25, RELOAD_INTERVAL_MS = 4000;

/**
 * @typedef {object} Panel
 * @property {string} path The route of the bucket's indexes.
 * @property {Object<string, {from: string | string[], state: string, done?: number}>} indexes
 * @property {number} reloadAt
 * @property {string} [selected] The index that the form queries.
 * @property {string} [error] Why the indexes could not be loaded.
 * @property {{url: string, hits?: string[][], next?: string, error?: string}} [page] A hit is a percent-encoded term and key.
 */

/** @type {Panel} */
let panel;

/** @param {Panel} target */
async function loadIndexes(target) {
  target.reloadAt = Infinity;
  const response = await sendRequest("GET", target.path), indexes = parseJSON(response)?.indexes;
  // The status 404 means that the bucket type does not exist yet, or that the node is too old to have indexes.
  const error = indexes || response.status === 404 ? "" : `The indexes could not be loaded: ${errorMessage(response)}`;
  Object.assign(target, { indexes: indexes ?? {}, error, reloadAt: Date.now() + RELOAD_INTERVAL_MS });
  scheduleRender();
}

/** @type {(url: string, continuation?: string) => Promise<void>} */
async function loadHits(url, continuation) {
  const page = panel.page = { url };
  scheduleRender();
  const response = await sendRequest("GET", `${url}&encoding=url${continuation ? `&continuation=${encodeURIComponent(continuation)}` : ""}`);
  const body = parseJSON(response);
  if (body?.results) Object.assign(page, { hits: body.results.flatMap(Object.entries), next: body.continuation });
  else page.error = `The query failed: ${errorMessage(response)}`;
  scheduleRender();
}

/** @param {SubmitEvent} event */
function onsubmit(event) {
  event.preventDefault();
  const { index, from, to } = event.currentTarget.elements, segments = [index.value, from.value, to.value || from.value];
  loadHits(`${panel.path}/${segments.map(encodeURIComponent).join("/")}?return_terms=true&max_results=${PAGE_SIZE}`);
}

/** @type {(place: import("./data.js").Place) => unknown[]} */
function hitsView({ type, bucket }) {
  const { url, hits, next, error } = panel.page;
  const row = ([term, key]) => ({ cells: [entryName(entryOf(key), (name) => dataLink(type, bucket, name)), h("bdi", {}, escapeInvisible(entryOf(term).name ?? term))] });
  return [
    error ? h("p", { class: "error", role: "alert" }, error) : hits?.length ? table("hits", [{ name: "Key" }, { name: "Term" }], hits.map(row))
      : h("p", { class: "soft", role: "status" }, hits ? "No further keys match." : "Loading…"),
    !!next && h("div", { class: "actions" }, h("button", { type: "button", onclick: () => loadHits(url, next) }, "Next hits")),
    commandBox(curlCommand("GET", url)),
  ];
}

/** @type {(place: import("./data.js").Place) => HTMLElement | false} Shows nothing for a bucket without declared indexes. */
export function indexesView(place) {
  const path = `${bucketsPath(place.type)}/${encodeURIComponent(place.bucket)}/index`;
  if (path !== panel?.path) panel = { path, indexes: {}, reloadAt: 0 };
  if (Date.now() > panel.reloadAt) loadIndexes(panel);
  if (panel.error) return h("p", { class: "soft" }, panel.error);
  const indexes = Object.entries(panel.indexes);
  const field = (name, label) => h("input", { name, placeholder: label, "aria-label": label, required: name === "from", autocomplete: "off" });
  return indexes.length > 0 && h("section", { class: "listing indexes", "data-key": path },
    h("h2", {}, "Secondary indexes"),
    table("declared", [{ name: "Index" }, { name: "JSON Pointers" }, { name: "State" }], indexes.map(([name, { from, state, done = 0 }]) =>
      ({ cells: [name, escapeInvisible([from].flat().join(" ")), { ready: "Ready", unknown: "Unknown" }[state] ?? `Building, ${Math.floor(100 * done)}%`] }))),
    h("form", { class: "actions", onsubmit },
      h("select", { name: "index", "aria-label": "Index", onchange: (event) => { panel.selected = event.currentTarget.value; } },
        indexes.map(([name]) => h("option", { selected: name === panel.selected }, name))),
      field("from", "Term, or lowest term"), field("to", "Highest term (optional)"), h("button", {}, "Query")),
    panel.page && hitsView(place));
}
