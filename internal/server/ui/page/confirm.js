// @ts-check
// The dialog in which the user confirms a change. Every action of the Data view that changes data or settings asks here first.

import { button, commandBox, definitions, h } from "./dom.js";
import { formatName } from "./format.js";

/**
 * @typedef {object} Question
 * @property {string} title
 * @property {{type: string, bucket: string, key?: string}} place What the action changes.
 * @property {unknown[]} details The consequences, one for each paragraph. Empty entries are skipped.
 * @property {string} label The text of the button that confirms.
 * @property {boolean} [destructive] Whether data can be lost.
 * @property {string} [command] The curl command for the request that a confirmation sends.
 */

/** @type {(place: Question["place"]) => HTMLElement} */
function placeView({ type, bucket, key }) {
  const names = [["Bucket type", type !== "default" && type], ["Bucket", bucket], ["Key", key]].filter(([, name]) => name);
  return definitions(names.map(([label, name]) => [label, h("bdi", formatName(name))]));
}

/** @type {(question: Question) => Promise<boolean>} Returns false if the user cancels or leaves the view, or if another dialog is open. */
export async function confirmAction({ title, place, details, label, destructive, command }) {
  if (document.querySelector("dialog[open]")) return false;
  const cancel = () => dialog.close();
  // The button may appear under the pointer, so the second click of a double click must not confirm.
  const accept = (/** @type {MouseEvent} */ event) => { if (event.detail < 2) dialog.close("confirmed"); };
  const dialog = /** @type {HTMLDialogElement} */ (h("dialog", { "aria-label": title },
    h("h2", title), placeView(place),
    details.filter(Boolean).map((detail) => h("p", detail)),
    command && commandBox(command),
    h("div.actions",
      button("Cancel", cancel, { autofocus: true }),
      button(label, accept, { class: destructive ? "danger" : "main" }))));
  document.body.append(dialog);
  dialog.showModal();
  addEventListener("hashchange", cancel);
  await new Promise((resolve) => { dialog.onclose = resolve; });
  removeEventListener("hashchange", cancel);
  dialog.remove();
  return dialog.returnValue === "confirmed";
}
