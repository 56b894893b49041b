// The declared indexes of a bucket, and the forms that query them and add an index.

import { bucketPath, curlCommand, describeFailure, errorMessage, formatStatus, isDotSegment, isMissing, jsonRequest, parseJSON, propsPath, readSettings, sendRequest } from "./api.js";
import { confirmAction } from "./confirm.js";
import { button, commandBox, errorText, form, h, inlineField, table, textField } from "./dom.js";
import { escapeInvisible, formatName } from "./format.js";
import { entryName, entryOf } from "./listing.js";
import { state } from "./state.js";

const PAGE_SIZE = 25, RELOAD_INTERVAL_MS = 4000;

/**
 * @import { Place } from "./data.js"
 *
 * @typedef {object} Panel
 * @property {string} path The route of the bucket's indexes.
 * @property {Object<string, {from: string | string[], state: string, done?: number}>} indexes
 * @property {number} reloadAt
 * @property {boolean} [isAdding]
 * @property {string} [addError]
 * @property {string} [error] Why the indexes could not be loaded.
 * @property {{query?: string, url?: string, hits?: string[][], next?: string, error?: string}} [page] A hit is a percent-encoded term and key.
 */

/** @type {Panel} */
let panel;

/** @param {Panel} target */
async function loadIndexes(target) {
  target.reloadAt = Infinity;
  const response = await sendRequest("GET", target.path), indexes = parseJSON(response)?.indexes;
  const error = indexes || isMissing(response) ? "" : `The indexes could not be loaded: ${errorMessage(response)}`;
  Object.assign(target, { indexes: indexes ?? {}, error, reloadAt: Date.now() + RELOAD_INTERVAL_MS });
}

/** @type {(query: string, continuation?: string) => Promise<void>} */
async function loadHits(query, continuation) {
  const page = panel.page = { query, url: query + (continuation ? `&continuation=${encodeURIComponent(continuation)}` : "") };
  const response = await sendRequest("GET", page.url), body = parseJSON(response);
  if (body?.results) Object.assign(page, { hits: body.results.flatMap(Object.entries), next: body.continuation });
  else page.error = `The query failed${response.status ? ` with status ${formatStatus(response)}` : ""}: ${errorMessage(response)}`;
}

/** @param {Object<string, HTMLInputElement>} inputs */
function queryIndex({ index, from, to }) {
  const segments = [index.value, from.value, to.value || from.value];
  if (segments.some(isDotSegment)) panel.page = { error: "Browsers remove “.” and “..” from a URL. Use “cartwheel query” for these terms." };
  else loadHits(`${panel.path}/${segments.map(encodeURIComponent).join("/")}?return_terms=true&max_results=${PAGE_SIZE}&encoding=url`);
}

/** @type {(place: Place) => unknown[]} */
function hitsView(place) {
  const { query, url, hits, next, error } = panel.page;
  const row = ([term, key]) => ({ cells: [entryName(entryOf(key), place), h("bdi", formatName(entryOf(term).name ?? term))] });
  return [
    error ? errorText(error) : hits?.length ? table("hits", ["Key", "Term"], hits.map(row))
      : h("p.soft", { role: "status" }, hits ? "No further keys match." : "Loading…"),
    !!next && h("div.actions", button("Next hits", () => loadHits(query, next))),
    url && commandBox(curlCommand("GET", url)),
  ];
}

/**
 * Adds an index to the property "indexes". The indexes are read again first, because a PUT would replace an index of the same name.
 * @param {Place} place
 * @param {string} name
 * @param {string} pointer
 * @returns {Promise<string>} Why the index was not added, or "".
 */
async function declareIndex(place, name, pointer) {
  const { bodies, error } = await readSettings(panel.path);
  if (error) return error;
  const [{ indexes }] = bodies;
  const isRepetition = indexes[name]?.from === pointer && !indexes[name].inherited; // A node asks for one if it could not confirm the change.
  if (Object.hasOwn(indexes, name) && !isRepetition) return `The index ${name} already exists. Choose another name.`;

  // PreviousRelease: a load balancer may pick a member of 0.14.0, which replaces all of the bucket's own declarations.
  const mayReplace = [...state.nodes.values()].some(({ version }) => /^v?0\.14\./.test(version));
  const repeated = Object.entries(indexes).filter(([, index]) => mayReplace && (!index.inherited || index.also_own)).map(([other, index]) => [other, index.from]);
  const response = await sendRequest("PUT", propsPath(place), jsonRequest({ indexes: Object.fromEntries([...repeated, [name, pointer]]) }));
  return response.status === 204 ? "" : describeFailure(response);
}

/** @type {(place: Place, inputs: Object<string, HTMLInputElement>) => Promise<void>} */
async function addIndex(place, inputs) {
  const target = panel, name = inputs.field.value.toLowerCase(), pointer = inputs.pointer.value;
  const details = [`The nodes will read every value of the bucket to index the field “${escapeInvisible(pointer)}”. Queries of the index fail until it is ready.`];
  if (!await confirmAction({ title: `Add the index ${escapeInvisible(name)}?`, place, details, label: "Add" })) return;
  Object.assign(target, { isAdding: true, addError: "" });
  target.addError = await declareIndex(place, name, pointer);
  target.isAdding = false;
  if (!target.addError) inputs.field.form.reset();
  await loadIndexes(target);
}

/** @type {(place: Place) => HTMLElement} */
function addIndexForm(place) {
  /** @type {(label: string, attributes: import("./dom.js").Attributes) => HTMLElement} */
  const field = (label, attributes) => h("label", label, textField({ required: true, ...attributes }));
  return h("details", h("summary", "Add an index"),
    form({ class: "actions" }, (inputs) => addIndex(place, inputs),
      field("Name", { name: "field", placeholder: "email_bin", pattern: ".+_(bin|int|num)" }),
      field("JSON Pointer of the field", { name: "pointer", placeholder: "/email", pattern: "/.*", title: "A JSON Pointer starts with a slash." }),
      h("button", { disabled: panel.isAdding }, "Add index…")),
    h("small", "The name ends in _bin for strings, _int for integers, or _num for all numbers."),
    errorText(panel.addError));
}

/** @type {(place: Place) => HTMLElement} */
export function indexesView(place) {
  const path = `${bucketPath(place)}/index`;
  if (path !== panel?.path) panel = { path, indexes: {}, reloadAt: 0 };
  if (Date.now() > panel.reloadAt) loadIndexes(panel);
  const indexes = Object.entries(panel.indexes);
  return h("section.listing.indexes", { "data-key": path }, h("h2", "Secondary indexes"),
    errorText(panel.error),
    indexes.length > 0 && table("declared", ["Index", "JSON Pointers", "State"], indexes.map(([name, { from, state: progress, done = 0 }]) =>
      ({ cells: [name, escapeInvisible([from].flat().join(" ")), { ready: "Ready", unknown: "Unknown" }[progress] ?? `Building, ${Math.floor(100 * done)}%`] }))),
    indexes.length > 0 && form({ class: "actions" }, queryIndex,
      inlineField("index", "Index", { list: "index-names", required: true }), h("datalist", { id: "index-names" }, indexes.map(([name]) => h("option", { value: name }))),
      inlineField("from", "Term, or lowest term", { required: true }), inlineField("to", "Highest term (optional)"), h("button", "Query")),
    panel.page && hitsView(place),
    addIndexForm(place));
}
