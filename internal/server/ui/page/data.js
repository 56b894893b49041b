// The Data view. It chooses between the list of buckets, the keys of a bucket, and one object.

import { dataLink, isDotSegment, shellQuote } from "./api.js";
import { bucketsView, openBuckets } from "./buckets.js";
import { commandBox, h } from "./dom.js";
import { formatName } from "./format.js";
import { keysView, openKeys } from "./keys.js";
import { cancelListing } from "./listing.js";
import { objectView, openObject, reloadObject } from "./object.js";
import { setState, state } from "./state.js";

/** @typedef {{type: string, bucket: string, key: string}} Place The key is empty for a bucket, and both are empty for the list of buckets. */

/** @type {Place} */
let place = { type: "default", bucket: "", key: "" };

/** @returns {boolean} Whether a browser can request the current bucket and key. */
const isAddressable = () => !isDotSegment(place.bucket) && !isDotSegment(place.key);

/**
 * Follows the address #/data/BUCKET/KEY, which ends in ?type=TYPE for a bucket type other than the default.
 * @param {string} [bucket]
 * @param {string} [key]
 * @param {string} [type]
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
  return h("div", { class: "data" }, h("div", { class: "heading bar" }, breadcrumbs(), h("div", { class: "actions" }, !!state.chaos && coordinatorField(), openForm())), content);
}

/** @returns {HTMLElement} Chooses the node that gets the requests of this view, so that the user can work on each side of a network partition. */
function coordinatorField() {
  function onchange(event) {
    setState({ coordinator: event.currentTarget.value });
    if (place.key && isAddressable()) reloadObject();
    else openData(place.bucket, place.key, place.type);
  }
  return h("label", { class: "inline" }, "Coordinator", h("select", { name: "coordinator", onchange },
    ["", ...state.chaos.nodes.map((node) => node.name)].map((name) => h("option", { value: name, selected: name === state.coordinator }, name || "Any node"))));
}

/** @returns {HTMLElement} */
function breadcrumbs() {
  const { type, bucket, key } = place;
  const steps = [["Buckets", "#/data"], [type !== "default" && `Type ${type}`, dataLink(type)], [bucket, dataLink(type, bucket)], [key]].filter(([name]) => name);
  return h("h1", {}, steps.map(([name, href], i) => i === steps.length - 1 ? h("bdi", {}, formatName(name))
    : [h("a", { href }, h("bdi", {}, formatName(name))), h("span", { class: "separator" }, " / ")]));
}

/** @returns {HTMLElement} The form that opens a bucket or key by name. The key does not have to exist. */
function openForm() {
  /** @param {SubmitEvent} event */
  function onsubmit(event) {
    event.preventDefault();
    const { bucket, key } = event.currentTarget.elements;
    location.hash = dataLink(place.type, bucket.value, key.value);
  }
  const field = (name, label) => h("input", { name, value: place[name], placeholder: label, "aria-label": label, required: name === "bucket", autocomplete: "off", spellcheck: "false" });
  return h("form", { class: "open-key", "data-key": dataLink(place.type, place.bucket, place.key), onsubmit },
    field("bucket", "Bucket"), field("key", "Key"), h("button", {}, "Open or create"));
}

/** @returns {HTMLElement} The shell command for a bucket or key that a browser cannot request. */
function shellAdvice() {
  const names = place.key ? [place.bucket, place.key] : [place.bucket];
  const flags = [...(place.type === "default" ? [] : ["--type", place.type]), "--endpoint", location.origin];
  // Without "--", a name that starts with a dash would be read as a flag.
  const words = ["cartwheel", place.key ? "get" : "keys", ...(names.some((name) => name.startsWith("-")) ? [...flags, "--", ...names] : [...names, ...flags])];
  return h("section", { class: "stack" },
    h("p", { class: "soft" }, "The console cannot open a bucket or key named “.” or “..”, because browsers remove these names from a URL. Use the command line instead:"),
    commandBox(words.map(shellQuote).join(" ")));
}
