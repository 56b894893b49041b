// The Data view. It chooses between the list of buckets, the keys of a bucket, and one object.

import { dataLink, isDotSegment, shellQuote } from "./api.js";
import { bucketsView, openBuckets } from "./buckets.js";
import { commandBox, dropdown, form, h, inlineField } from "./dom.js";
import { formatName } from "./format.js";
import { keysView, openKeys } from "./keys.js";
import { cancelListing } from "./listing.js";
import { objectView, openObject, reloadObject } from "./object.js";
import { state } from "./state.js";

/** @typedef {{type: string, bucket: string, key: string}} Place The key is empty for a bucket, and both are empty for the list of buckets. */

/** @type {Place} */
let place = { type: "default", bucket: "", key: "" };

/** @returns {boolean} Whether a browser can request the current place. */
const isAddressable = () => !Object.values(place).some(isDotSegment);

/**
 * Follows the address #/data/BUCKET/KEY, which ends in ?type=TYPE for a bucket type other than the default.
 * @type {(bucket?: string, key?: string, type?: string) => void}
 */
export function openData(bucket = "", key = "", type = "default") {
  place = { type, bucket, key: bucket && key };
  cancelListing();
  if (!isAddressable()) return;
  if (place.key) openObject(place);
  else if (bucket) openKeys(place);
  else openBuckets(type);
}

/** @returns {HTMLElement} */
export function dataView() {
  const content = !isAddressable() ? shellAdvice() : place.key ? objectView() : place.bucket ? keysView() : bucketsView();
  return h("div.data", h("div.heading.bar", breadcrumbs(), h("div.actions", !!state.chaos && coordinatorField(), openForm())), content);
}

/** @returns {HTMLElement} Chooses the node that gets the requests of this view, so that the user can work on each side of a network partition. */
function coordinatorField() {
  function choose(name) {
    state.coordinator = name;
    if (place.key && isAddressable()) reloadObject();
    else openData(place.bucket, place.key, place.type);
  }
  const names = ["", ...state.chaos.nodes.map((node) => node.name)];
  return h("label.inline", "Coordinator", dropdown({ name: "coordinator" }, names, state.coordinator, choose, (name) => name || "Any node"));
}

/** @returns {HTMLElement} */
function breadcrumbs() {
  const { type, bucket, key } = place;
  const steps = [["Buckets", "#/data"], [type !== "default" && `Type ${type}`, dataLink(type)], [bucket, dataLink(type, bucket)], [key]].filter(([name]) => name);
  return h("h1", steps.map(([name, href], i) => i === steps.length - 1 ? h("bdi", formatName(name))
    : [h("a", { href }, h("bdi", formatName(name))), h("span.separator", " / ")]));
}

/** @returns {HTMLElement} The form that opens a bucket or key by name. The key does not have to exist. */
function openForm() {
  const open = ({ bucket, key }) => { location.hash = dataLink(place.type, bucket.value, key.value); };
  return form({ class: "open-key", "data-key": dataLink(place.type, place.bucket, place.key) }, open,
    inlineField("bucket", "Bucket", { value: place.bucket, required: true }), inlineField("key", "Key", { value: place.key }), h("button", "Open or create"));
}

/** @returns {HTMLElement} The shell command for a bucket or key that a browser cannot request. */
function shellAdvice() {
  const names = place.key ? [place.bucket, place.key] : [place.bucket];
  const flags = [...(place.type === "default" ? [] : ["--type", place.type]), "--endpoint", location.origin];
  // Without "--", a name that starts with a dash would be read as a flag.
  const words = ["cartwheel", place.key ? "get" : "keys", ...(names.some((name) => name.startsWith("-")) ? [...flags, "--", ...names] : [...names, ...flags])];
  return h("section.stack",
    h("p.soft", "The console cannot open a type, bucket or key named “.” or “..”, because browsers remove these names from a URL. Use the command line instead:"),
    commandBox(words.map(shellQuote).join(" ")));
}
