// The table of a bucket's keys, with the size, expiry, siblings and a preview of each.

import { errorMessage, isDotSegment, parseJSON, sendRequest } from "./api.js";
import { changesView } from "./changes.js";
import { decodeText } from "./content.js";
import { BUILT_IN_TYPES, COUNTER_CONTENT_TYPE, typedPath, valueText } from "./datatypes.js";
import { h, section } from "./dom.js";
import { escapeInvisible, formatBytes, formatCount, formatDate, formatDuration } from "./format.js";
import { indexesView } from "./indexes.js";
import { KeyCount, Listing, entryName, listPath } from "./listing.js";
import { currentProps, keepsSiblings, propsView } from "./props.js";
import { mergeReplicas, withoutTombstones } from "./replicas.js";
import { state } from "./state.js";
import { hexBytes } from "./values.js";

/** A larger value is not requested at all, because a node always sends the whole value. */
const MAX_PREVIEWED_VALUE = 32 << 10;

/** The number of bytes that are kept for a preview. The limit also applies to a value that is stored compressed. */
const PREVIEW_BYTES = 160;

/** @type {import("./dom.js").Column[]} */
const COLUMNS = [
  "Key", { name: "Size", numeric: true, help: "The size of the value, or of all siblings together" }, "Expires",
  { name: "Siblings", numeric: true, help: "The stored siblings. A read returns identical siblings as one value." },
  { name: "Preview", help: "The start of the newest value" },
];

/**
 * @import { Version } from "./replicas.js"
 * @typedef {{value: string} | string} Preview Either the start of the value or a note about it.
 * @typedef {{versions?: Version[], preview: Preview}} KeyDetails
 */

/** @type {import("./data.js").Place} */
let place;
/** @type {Listing} */
let listing;
/** @type {KeyCount} The count belongs to one version of the list, which is identified by its page. */
let keyCount, countedPage;

/** @param {import("./data.js").Place} bucket */
export function openKeys(bucket) {
  place = bucket;
  if (listPath(place) !== listing?.path) listing = new Listing(place, loadDetails);
  listing.load();
}

/**
 * Loads the sizes and expiry times from /cluster/explain, whose response has no values, and then the preview.
 * @type {(entry: import("./listing.js").Entry, signal: AbortSignal) => Promise<KeyDetails>}
 */
async function loadDetails(entry, signal) {
  const path = `${listing.path}/${entry.encoded}`;
  const response = await sendRequest("GET", `/cluster/explain?type=${encodeURIComponent(place.type)}&bucket=${encodeURIComponent(place.bucket)}&key=${entry.encoded}`, { signal });
  const explanation = parseJSON(response);
  if (!explanation) return { preview: `Could not be loaded: ${errorMessage(response)}` };
  if (explanation.owners.every((owner) => owner.error)) return { preview: "No replica responded" };
  const versions = mergeReplicas(explanation).live, newest = withoutTombstones(versions).at(-1);
  if (!newest) return { versions, preview: "No owner has a value" };
  if (newest.bytes > MAX_PREVIEWED_VALUE) return { versions, preview: `Too large to preview (${newest.content_type})` };
  return { versions, preview: isDotSegment(entry.name) ? "No preview" : await loadPreview(path, newest, signal) };
}

/** @type {(path: string, version: Version, signal: AbortSignal) => Promise<Preview>} */
async function loadPreview(path, version, signal) {
  const typed = hasDataType(version) && await loadTypedPreview(path, signal);
  if (typed) return typed;
  const response = await sendRequest("GET", `${path}?vtag=${encodeURIComponent(version.vtag)}`, { signal, maxBytes: PREVIEW_BYTES });
  if (response.status !== 200) return response.code === "not_found" ? "The value has just changed" : `Could not be loaded: ${errorMessage(response)}`;
  if (!response.data.length) return "Empty value";
  const text = decodeText(response.data, version.content_type, response.truncated);
  if (text == null) return `Binary (${version.content_type}): ${hexBytes(response.data.subarray(0, 8))}`;
  return { value: escapeInvisible(text.replace(/\s+/g, " ")) + (response.truncated ? "…" : "") };
}

/** @type {(version: Version) => boolean} Whether a version is labelled as the state of a data type. */
const hasDataType = ({ content_type: type }) => place.type === "default" ? type === COUNTER_CONTENT_TYPE : /^application\/riak_(counter|g?set|map|hll)$/.test(type);

/** @type {(path: string, signal: AbortSignal) => Promise<?Preview>} Returns null if the key cannot be read as a data type. */
async function loadTypedPreview(path, signal) {
  const { status, data, truncated } = await sendRequest("GET", typedPath(path, place.type === "default" ? "counters" : "datatypes"), { signal, maxBytes: PREVIEW_BYTES });
  if (status !== 200) return null;
  const text = valueText(decodeText(data, "", truncated) ?? "", truncated);
  return { value: escapeInvisible(text) + (truncated && !/[\]}]$/.test(text) ? "…" : "") };
}

/** @type {(values: Version[]) => unknown} When the key expires, which is when the last of its siblings does. */
function expiryCell(values) {
  if (values.some((value) => !value.expires)) return h("span.soft", "Never");
  const time = new Date(Math.max(...values.map((value) => Date.parse(value.expires))));
  const seconds = time.getTime() / 1000 - (state.now || Date.now() / 1000);
  return h("time", { datetime: time.toISOString(), title: formatDate(time) }, seconds > 0 ? `in ${formatDuration(seconds)}` : "Expired");
}

/**
 * @param {import("./listing.js").Entry} entry
 * @param {boolean} showsSiblings False in a bucket where the last write wins, whose readers see only the newest version.
 * @returns {import("./dom.js").Row}
 */
function keyRow(entry, showsSiblings) {
  /** @type {KeyDetails} */
  const { versions = [], preview = "Loading…" } = entry.details || {}, text = preview.value ?? preview;
  const values = withoutTombstones(showsSiblings ? versions : versions.slice(-1));
  const figures = !values.length ? ["–", "–", "–"] : [
    formatBytes(values.reduce((sum, value) => sum + value.bytes, 0)), expiryCell(values),
    values.length > 1 && !values.every(hasDataType) ? h("span.badge.warn", formatCount(values.length)) : h("span.soft", "None"),
  ];
  return {
    attributes: { "data-key": entry.encoded },
    cells: [entryName(entry, place), ...figures,
      h("span.preview", { class: preview.value ? "mono" : "soft", title: text }, text)],
  };
}

/** @returns {HTMLElement} */
export function keysView() {
  const properties = propsView(place), props = currentProps();
  if (!keyCount || countedPage !== listing.page) [keyCount, countedPage] = [new KeyCount(listing.url("keys=count")), listing.page];
  const hasOnlyTypedValues = props ? !!props.datatype : BUILT_IN_TYPES.has(place.type); // Such values have no index terms.
  return h("div.stack",
    section("listing", "Keys",
      listing.toolbar(),
      listing.view(COLUMNS, (entry) => keyRow(entry, !props || keepsSiblings(props)),
        "This bucket has no keys. To create one, enter its name in the form above.", keyCount.view("Count all", (keys) => ` of ${formatCount(keys)}`))),
    h("div.with-side", h("div.stack", !hasOnlyTypedValues && indexesView(place), changesView(place)), properties));
}
