// The table of buckets, on which the Data view opens.

import { bucketsPath, dataLink, getJSON, parseJSON, sendRequest } from "./api.js";
import { BUILT_IN_TYPES, TYPE_LABELS } from "./datatypes.js";
import { h, table } from "./dom.js";
import { formatCount } from "./format.js";
import { KeyCount, Listing, entryName, hasPath } from "./listing.js";
import { keepsSiblings, propsView } from "./props.js";
import { scheduleRender } from "./state.js";

/** @type {import("./dom.js").Column[]} */
const COLUMNS = [
  { name: "Bucket" }, { name: "N / R / W", help: "Replicas per key, read quorum and write quorum" }, { name: "Concurrent writes" },
  { name: "TTL", help: "How long values live after they are written" }, { name: "Keys", numeric: true },
];

let type = "", types = [];
/** @type {Listing} */
let listing;

/** @param {string} bucketType */
export async function openBuckets(bucketType) {
  if (bucketType !== type) listing = new Listing("buckets", bucketsPath(bucketType), loadDetails, BUILT_IN_TYPES.has(bucketType));
  type = bucketType;
  listing.load();
  types = [...new Set(["default", ...(await getJSON("/types"))?.types || [], ...BUILT_IN_TYPES.keys()])];
  scheduleRender();
}

/**
 * @param {import("./listing.js").Entry} entry
 * @param {AbortSignal} signal
 * @returns {Promise<{props?: Object<string, any>, keys?: KeyCount}>}
 */
async function loadDetails(entry, signal) {
  if (!hasPath(entry)) return {};
  const path = `${bucketsPath(type)}/${entry.encoded}`;
  return { props: parseJSON(await sendRequest("GET", `${path}/props`, { signal }))?.props, keys: new KeyCount(`${path}/keys?keys=count`) };
}

/** @type {(entry: import("./listing.js").Entry) => import("./dom.js").Row} */
function bucketRow(entry) {
  const { props, keys } = entry.details || {}, unknown = entry.details ? "–" : "…";
  const conflicts = () => props.datatype ? `Merged as a ${TYPE_LABELS[props.datatype]}` : !keepsSiblings(props) ? "Last write wins" : props.resolve && props.resolve !== "siblings" ? `Resolved on read (${props.resolve})` : "Kept as siblings";
  const ttl = () => !/[1-9]/.test(props.ttl) ? "None" : /^\d+$/.test(props.ttl) ? `${props.ttl}s` : props.ttl;
  return {
    attributes: { "data-key": entry.encoded },
    cells: [
      entryName(entry, (name) => dataLink(type, name)),
      ...(props ? [`${props.n_val} / ${props.r} / ${props.w}`, conflicts(), ttl()] : [unknown, unknown, unknown]),
      keys?.view("Count", formatCount) ?? unknown,
    ],
  };
}

/** @returns {HTMLElement} */
export function bucketsView() {
  const typeSelect = h("label", { class: "inline" }, "Bucket type",
    h("select", { onchange(event) { location.hash = dataLink(event.currentTarget.value); } }, types.map((name) => h("option", { value: name, selected: name === type }, name))));
  return h("div", { class: type !== "default" && "with-side" },
    h("section", { class: "listing" },
      h("div", { class: "bar" }, listing.toolbar(), types.length > 1 && typeSelect),
      listing.entries?.length > 0 && table("buckets", COLUMNS, listing.entries.map(bucketRow)),
      listing.footer("There are no buckets yet. A bucket appears when you write its first key, which you can do with the form above.")),
    type !== "default" && propsView(type, ""));
}
