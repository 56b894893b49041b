// The table of buckets, on which the Data view opens.

import { bucketsPath, dataLink, errorMessage, getJSON, isDotSegment, parseJSON, sendRequest } from "./api.js";
import { BUILT_IN_TYPES, TYPE_LABELS } from "./datatypes.js";
import { dropdown, h } from "./dom.js";
import { escapeInvisible, formatCount } from "./format.js";
import { KeyCount, Listing, PAGE_SIZE, entryName } from "./listing.js";
import { durationLabel, keepsSiblings, propsView } from "./props.js";

/** @type {import("./dom.js").Column[]} */
const COLUMNS = [
  "Bucket", "Type", { name: "N / R / W", help: "Replicas per key, read quorum and write quorum" }, "Concurrent writes",
  { name: "TTL", help: "How long values live after they are written" }, { name: "Keys", numeric: true },
];

let type = "", types = [];
/** @type {Listing} */
let listing;

/** The buckets of all types, one type after the other. A type that cannot be listed does not hide the other types. */
class AllBuckets extends Listing {
  /**
   * @param {"" | {remaining: string[], continuation: string}} position The continuation belongs to the first remaining type.
   * @param {AbortSignal} signal
   * @returns {Promise<import("./listing.js").Page>}
   */
  async fetchPage(position, signal) {
    const entries = [], errors = [], urls = [];
    let { remaining, continuation = "" } = position || {};
    if (!remaining) {
      urls.push("/v1/types");
      const response = await sendRequest("GET", "/v1/types", { signal });
      remaining = parseJSON(response)?.types;
      if (!remaining) errors.push(`Only the default type is shown, because the bucket types could not be listed: ${errorMessage(response)}`);
      remaining ??= ["default"];
    }
    while (remaining.length && entries.length < PAGE_SIZE && !signal.aborted) {
      const [name] = remaining;
      const page = await super.fetchPage(continuation, signal, {
        place: { type: name }, limit: PAGE_SIZE - entries.length, subject: `buckets of the type “${escapeInvisible(name)}”` });
      entries.push(...page.entries.map((entry) => ({ ...entry, type: name })));
      errors.push(...page.errors);
      urls.push(...page.urls);
      continuation = page.next || "";
      if (!continuation) remaining = remaining.slice(1);
    }
    return { entries, errors, urls, next: remaining.length > 0 && { remaining, continuation } };
  }
}

/** @param {string} bucketType An address without a type has the type "default", and shows the buckets of all types. */
export async function openBuckets(bucketType) {
  const BucketListing = bucketType === "default" ? AllBuckets : Listing;
  if (bucketType !== type) listing = new BucketListing({ type: bucketType }, loadDetails);
  type = bucketType;
  listing.load();
  types = [...new Set(["default", ...(await getJSON("/v1/types"))?.types || [], ...BUILT_IN_TYPES.keys()])];
}

/** @type {(entry: import("./listing.js").Entry, signal: AbortSignal) => Promise<{props?: Object<string, any>, keys?: KeyCount}>} */
async function loadDetails(entry, signal) {
  if (isDotSegment(entry.name)) return {};
  const path = `${bucketsPath(entry.type ?? type)}/${entry.encoded}`;
  return { props: parseJSON(await sendRequest("GET", `${path}/props`, { signal }))?.props, keys: new KeyCount(`${path}/keys?keys=count`) };
}

/** @type {(props: Object<string, any>) => string} */
function describeConcurrentWrites(props) {
  if (props.consistent) return "Linearizable";
  if (props.datatype) return `Merged as a ${TYPE_LABELS[props.datatype]}`;
  if (!keepsSiblings(props)) return "Last write wins";
  return props.resolve && props.resolve !== "siblings" ? `Resolved on read (${props.resolve})` : "Kept as siblings";
}

/** @type {(entry: import("./listing.js").Entry) => import("./dom.js").Row} */
function bucketRow(entry) {
  const { props, keys } = entry.details || {}, unknown = entry.details ? "–" : "…";
  const bucketType = entry.type ?? type;
  return {
    attributes: { "data-key": entry.encoded },
    cells: [
      entryName(entry, { type: bucketType }),
      h("bdi", escapeInvisible(bucketType)),
      ...(props ? [`${props.n_val} / ${props.r} / ${props.w}`, describeConcurrentWrites(props), durationLabel(props.ttl) || "None"] : [unknown, unknown, unknown]),
      keys?.view("Count", formatCount) ?? unknown,
    ],
  };
}

/** @returns {HTMLElement} */
export function bucketsView() {
  const typeSelect = h("label.inline", "Bucket type",
    dropdown({}, types, type, (name) => { location.hash = dataLink(name); }, (name) => name === "default" ? "All types" : name));
  return h("div", { class: type !== "default" && "with-side" },
    h("section.listing",
      h("div.bar", listing.toolbar(), types.length > 1 && typeSelect),
      listing.view(COLUMNS, bucketRow, "There are no buckets yet. A bucket appears when you write its first key, which you can do with the form above.")),
    type !== "default" && propsView({ type, bucket: "" }));
}
