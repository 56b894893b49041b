// The form that writes or deletes a key. Unsaved changes survive navigation and failed requests.

import { curlCommand, dataLink, decodeUTF8, describeFailure, describeReceipt, isLinearizable, sendRequest } from "./api.js";
import { recordWrite } from "./causality.js";
import { confirmAction } from "./confirm.js";
import { commandBox, h, memo } from "./dom.js";
import { isJSON, mergeMetadata, suggestMerge } from "./merge.js";
import { scheduleRender, zoneQuorums } from "./state.js";
import { renderingOf } from "./values.js";

/**
 * @typedef {import("./object.js").OpenObject} OpenObject
 * @typedef {import("./values.js").Value} Value
 *
 * @typedef {object} Draft The contents of the form.
 * @property {string} id Makes the browser replace the fields when the draft is replaced.
 * @property {string} text
 * @property {string} type The content type.
 * @property {string} origin Tells the user where the text came from.
 * @property {string} ttl The time to live, such as "30m", or "".
 * @property {boolean} keepExpiry Whether a write without a TTL keeps the expiry time of the values that it replaces.
 * @property {boolean} blind Whether the write is sent without a context.
 * @property {boolean} crlf Whether the value has Windows line endings, which a textarea does not preserve.
 * @property {boolean} [needsChoice] Whether the user must choose a sibling before anything can be written.
 * @property {string[]} seenTags The ETags of the values that the key had when the draft was created.
 * @property {boolean} [edited] Whether the user has changed the draft.
 * @property {string} [notEditable] Why the value cannot be edited as text.
 * @property {Blob} [file] The value to write instead of the text.
 * @property {Value} [sibling] The sibling that the user has chosen.
 * @property {Draft} [previous] The edited draft that the chosen sibling has replaced.
 */

/** A textarea becomes slow with more characters than this. */
const MAX_EDITED_CHARACTERS = 64 << 10;

/** Whole seconds, whole days, or a duration in Go's syntax. The node checks the range. */
export const TTL_SYNTAX = /^(\d+d?|(\d+(\.\d+)?(ms|s|m|h))+)$/;
export const TTL_ADVICE = "Enter the TTL as a number of seconds, or as a duration such as 30m, 1h30m or 7d.";

/** @type {Map<string, Draft>} The drafts with unsaved changes, by path. */
const unsaved = new Map();

/** The quorums of writes and deletes. An empty string means the bucket's default. They stay when the user opens another key. */
const quorums = { w: "", dw: "" };

let draftsCreated = 0;

addEventListener("beforeunload", (event) => { if (unsaved.size) event.preventDefault(); });

/** @type {(path: string) => ?Draft} */
export const savedDraft = (path) => unsaved.get(path) || null;

/**
 * @param {import("./merge.js").Suggestion} content
 * @param {Value[]} sources The values that the content was made from.
 * @param {Value[]} [seen] All values of the key.
 * @returns {Draft}
 */
function newDraft(content, sources, seen = sources) {
  const notEditable = sources.some((value) => renderingOf(value).binary) ? "binary" : content.text.length > MAX_EDITED_CHARACTERS ? "too large" : "";
  const crlf = /\r\n/.test(content.text) && !/[^\r]\n/.test(content.text);
  const seenTags = seen.map((value) => value.tag);
  return { ...content, ...(notEditable && !content.needsChoice && { text: "", origin: "", notEditable }), id: String(++draftsCreated), ttl: "", keepExpiry: true, blind: false, crlf, seenTags };
}

/**
 * Applies a change by the user to the draft, which is then kept until it is written or discarded.
 * @param {OpenObject} object
 * @param {Partial<Draft>} [change]
 */
function editDraft(object, change) {
  unsaved.set(object.path, Object.assign(object.draft, change, { edited: true }));
  scheduleRender();
}

/**
 * Replaces the draft with one of the siblings.
 * @param {OpenObject} object
 * @param {Value} sibling
 * @param {string} label
 */
export function chooseSibling(object, sibling, label) {
  const previous = object.draft?.previous || (object.draft?.edited ? object.draft : undefined);
  const draft = newDraft({ text: decodeUTF8(sibling.data), type: sibling.type, origin: `This is a copy of ${label}. You can edit it before you write it.` }, [sibling], object.read.values);
  object.draft = { ...draft, sibling, previous, file: draft.notEditable && new Blob([sibling.data]) };
  if (previous) editDraft(object);
  scheduleRender();
}

/** @type {(object: OpenObject) => Value[]} The values whose metadata and expiry time the write carries over. */
const sourcesOf = ({ draft, read }) => draft.sibling ? [draft.sibling] : read.values;

/**
 * @param {OpenObject} object
 * @returns {?string} The latest expiry time of the values that the write replaces, or null if one of them never expires.
 */
function currentExpiry(object) {
  const times = sourcesOf(object).map((value) => value.expires);
  return times.every(Boolean) && times.sort((a, b) => Date.parse(b) - Date.parse(a))[0] || null;
}

/** @type {(path: string) => string} Adds the write quorums that the user has chosen to a path. */
export function withQuorums(path) {
  const query = new URLSearchParams(Object.entries(quorums).filter(([, level]) => level)).toString();
  return query ? `${path}?${query}` : path;
}

/**
 * Builds a write or delete. A node stores only the metadata that a write sends, so the write repeats it.
 * @param {OpenObject} object
 * @param {"PUT" | "DELETE"} method
 * @returns {{url: string, headers: Object<string, string>, body?: string | Blob}}
 */
function buildRequest(object, method) {
  const { draft, read, path } = object, context = read.headers.get("X-Cartwheel-Context"), url = isLinearizable(read) ? path : withQuorums(path);
  if (method === "DELETE") return { url, headers: context ? { "X-Cartwheel-Context": context } : {} };
  const expires = draft.ttl ? `+${draft.ttl}` : draft.keepExpiry && currentExpiry(object);
  const encoding = draft.file && !draft.file.name && draft.sibling.encoding; // A file without a name has the bytes of the sibling.
  const headers = {
    "Content-Type": draft.type, ...(expires && { "X-Cartwheel-Expires": expires }), ...(encoding && { "Content-Encoding": encoding }),
    ...mergeMetadata(sourcesOf(object)), ...(context && !draft.blind && { "X-Cartwheel-Context": context }),
  };
  return { url, headers, body: draft.notEditable ? draft.file || new Blob() : draft.text };
}

/** @typedef {Omit<import("./confirm.js").Question, "place">} Question */

/** @type {Question} */
export const DELETE_QUESTION = { title: "Delete this key?", details: ["A delete cannot be undone."], label: "Delete this key", destructive: true };

/** @type {(ttl: string, dropsExpiry: boolean) => string} Says how a write changes the expiry time, or returns "". */
export function describeExpiryChange(ttl, dropsExpiry) {
  if (ttl) return `The whole value will expire after a TTL of ${ttl}.`;
  return dropsExpiry ? "The value loses its current expiry time." : "";
}

/** @type {(object: OpenObject) => Question} */
function writeQuestion(object) {
  const { draft, read } = object, { values } = read;
  const expiry = describeExpiryChange(draft.ttl, !draft.keepExpiry);
  const overwrites = draft.blind && "The write has no context, so it also replaces values that you have not seen.";
  if (!values.length) return { title: "Create this key?", details: [overwrites, expiry], label: "Create" };
  const hasNewValue = values.some((value) => !draft.seenTags.includes(value.tag));
  return {
    title: values.length > 1 ? `Replace the ${values.length} siblings?` : "Replace the value?", label: "Replace", destructive: true,
    details: [
      "Anything that the new value does not contain is lost.",
      overwrites,
      // The JSON form of siblings has U+FFFD, whose bytes these are, in place of invalid UTF-8.
      sourcesOf(object).some(({ meta }) => meta.join().includes("\xef\xbf\xbd")) && "Bytes of the metadata that are not valid UTF-8 become U+FFFD.",
      draft.sibling && values.length > 1 && "Only the chosen sibling keeps its metadata, index terms and links.",
      hasNewValue && h("b", {}, "The key has been written since you began to edit, and your text may lack that change."),
      expiry,
    ],
  };
}

/**
 * Asks for a confirmation, sends the write or delete, and then reloads the object.
 * @param {OpenObject} object
 * @param {"PUT" | "DELETE"} method
 */
async function submit(object, method) {
  // After a read, there is no draft until the next frame.
  const { path, explanation: before } = object, submitted = object.draft?.text, { url, headers, body } = buildRequest(object, method);
  const question = method === "DELETE" ? DELETE_QUESTION : writeQuestion(object);
  if (!await confirmAction({ ...question, place: object.place, command: curlCommand(method, url, { headers, body }) })) return;
  const response = await sendRequest(method, url, { headers, body }), ok = response.status === 204;
  if (ok) {
    if (method === "PUT" && unsaved.get(path)?.text === submitted) unsaved.delete(path); // otherwise the user has typed more in the meantime
    if (!unsaved.has(path)) object.draft &&= { ...object.draft, edited: false };
    !isLinearizable(response) && await object.load("?r=all") || await object.load();
    recordWrite(before, object.explanation);
  }
  object.outcome = { ok, text: ok ? describeReceipt(response, "write") : describeConflict(response) || describeFailure(response) };
  scheduleRender();
}

/** @type {(response: import("./api.js").ApiResponse) => string} Describes a failed condition in a consistent type, and returns "" for any other failure. */
function describeConflict(response) {
  if (response.code !== "precondition_failed" || !isLinearizable(response)) return "";
  const version = response.headers.get("X-Cartwheel-Version");
  return `Nothing was changed, because the key ${version ? `now has version ${version}` : "no longer has a value"}. Refresh to see its current state, and then try again. Your edits are kept.`;
}

/** @type {(object: OpenObject) => unknown} The textarea, or a file chooser for a value that cannot be edited as text. */
function valueField(object) {
  const { draft } = object;
  if (draft.notEditable) {
    const advice = draft.file && !draft.file.name ? "Write it unchanged, or choose a file to replace it." : "Choose a file to replace it.";
    return h("label", {}, `This value is ${draft.notEditable} and cannot be edited here. ${advice}`,
      h("input", { type: "file", onchange({ currentTarget: { files: [file] } }) { editDraft(object, { file, type: file?.type || draft.type }); } }));
  }
  const rows = Math.min(12, Math.max(3, draft.text.split("\n", 12).length + 1));
  const oninput = ({ currentTarget: { value } }) => editDraft(object, { text: draft.crlf ? value.replaceAll("\n", "\r\n") : value });
  return memo([draft, rows], () => h("textarea", { "data-key": draft.id, rows, dir: "auto", spellcheck: "false", "aria-label": "New value", oninput }, draft.text));
}

/** @type {(object: OpenObject) => HTMLElement} The fields for the content type, the TTL and the write quorums. */
function optionFields(object) {
  const { draft } = object, replicas = object.explanation?.n || object.read.receipt?.n || 3;
  const input = (label, name, placeholder) => h("label", {}, label, h("input", {
    name, "data-key": draft.id, value: draft[name], placeholder, spellcheck: "false", autocomplete: "off", oninput: (event) => editDraft(object, { [name]: event.currentTarget.value }) }));
  return h("div", { class: "options" }, input("Content type", "type"), input("Time to live (TTL)", "ttl", "90s, 30m or 7d"), !isLinearizable(object.read) && quorumFields(replicas));
}

/** @type {(replicas: number) => HTMLElement[]} The fields for W and DW. */
export function quorumFields(replicas) {
  const levels = ["", ...Array.from({ length: replicas }, (_, i) => String(i + 1)), "quorum", "all", ...zoneQuorums()];
  const select = (label, name, help) => {
    if (!levels.includes(quorums[name])) quorums[name] = "";
    return h("label", { title: help }, label, h("select", { name, onchange(event) { quorums[name] = event.currentTarget.value; scheduleRender(); } },
      levels.map((level) => h("option", { value: level, selected: level === quorums[name] }, level || "Bucket default"))));
  };
  return [
    select("Write quorum (W)", "w", "The number of replicas that must acknowledge the write"),
    select("Durable writes (DW)", "dw", "The number of replicas that must have stored the write. The write waits for the larger of W and DW."),
  ];
}

/** @type {(checked: boolean, onchange: (checked: boolean) => void, label: string, help: string) => HTMLElement} */
export const checkbox = (checked, onchange, label, help) => h("label", { class: "check" },
  h("input", { type: "checkbox", checked, onchange(event) { onchange(event.currentTarget.checked); scheduleRender(); } }), h("span", {}, label, h("small", {}, help)));

/** @type {(object: OpenObject, canWrite: boolean) => HTMLElement} */
function actionButtons(object, canWrite) {
  const { draft, outcome, place, read: { values } } = object;
  const button = (label, action, style, disabled) => h("button", { type: "button", class: style, disabled, onclick() { action(); scheduleRender(); } }, label);
  return h("div", { class: "actions" },
    button(values.length > 1 ? "Resolve siblings" : "Write", () => submit(object, "PUT"), "main", !canWrite),
    values.length > 0 && button("Delete…", () => submit(object, "DELETE")),
    !values.length && place.type === "default" && !draft.edited && h("a", { href: dataLink("counters", place.bucket, place.key) }, "Create a counter instead"),
    draft.previous ? button("Restore my changes", () => { object.draft = draft.previous; editDraft(object); }, "quiet")
      : draft.edited && button("Discard my changes", () => { unsaved.delete(object.path); object.draft = null; }, "quiet"),
    outcome && h("span", { role: "status", class: outcome.ok ? "done" : "error" }, outcome.text));
}

/**
 * Builds the form, and creates the object's draft if it has none.
 * @param {OpenObject} object
 * @returns {HTMLElement}
 */
export function editorPanel(object) {
  const { values, headers, receipt } = object.read;
  object.draft ||= newDraft(suggestMerge(values), values);
  const { draft } = object;
  if (draft.needsChoice) {
    return h("section", { class: "editor" }, h("h2", {}, "Merge the siblings"), h("p", {}, draft.origin), actionButtons(object, false));
  }
  const validTTL = !draft.ttl || TTL_SYNTAX.test(draft.ttl), expiry = !draft.ttl && currentExpiry(object);
  const { url, ...request } = buildRequest(object, "PUT");
  const contextHelp = draft.blind ? "Without a context, the write replaces the current values, even those that you have not read."
    : isLinearizable(object.read) ? "The write succeeds only if the key has not changed since you read it."
      : receipt?.lossy ? "In this bucket the last write wins, with or without a context."
        : "The write replaces only the values that you have read. A value written since then becomes a sibling.";
  return h("section", { class: "editor" },
    h("h2", {}, values.length > 1 ? "Merge the siblings" : values.length ? "Edit the value" : "Write a value"),
    draft.origin && h("p", { class: "soft" }, draft.edited && !draft.previous ? "Your changes have not been written yet." : draft.origin),
    valueField(object),
    optionFields(object),
    draft.type.includes("json") && !draft.notEditable && !isJSON(draft.text) && h("p", { class: "error" }, "The value is not valid JSON."),
    !validTTL && h("p", { class: "error" }, TTL_ADVICE),
    expiry && checkbox(draft.keepExpiry, (keepExpiry) => editDraft(object, { keepExpiry }), "Keep the current expiry time",
      draft.keepExpiry ? `The new value expires on ${new Date(expiry).toLocaleString("en-GB")}.` : "The new value expires only if the bucket has a TTL."),
    headers.has("X-Cartwheel-Context") && checkbox(!draft.blind, (checked) => { draft.blind = !checked; }, "Send the context", contextHelp),
    actionButtons(object, validTTL && !(draft.notEditable && !draft.file)),
    commandBox(curlCommand("PUT", url, request)));
}
