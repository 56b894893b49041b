// The form that writes or deletes a key. Unsaved changes survive navigation and failed requests.

import { curlCommand, dataLink, describeFailure, describeReceipt, isLinearizable, sendRequest } from "./api.js";
import { confirmAction } from "./confirm.js";
import { canCompress, charsetOf, compress, encodeText, restoreLineEndings } from "./content.js";
import { button, checkbox, commandBox, dropdown, errorText, h, memo, outcomeText, section, textField } from "./dom.js";
import { forecastView, forecastWrite } from "./expiry.js";
import { keepFocusNearby } from "./focus.js";
import { formatBytes, formatName } from "./format.js";
import { isJSON, mergeMetadata, suggestMerge } from "./merge.js";
import { zoneQuorums } from "./state.js";
import { renderingOf } from "./values.js";

/**
 * @import { OpenObject } from "./object.js"
 * @import { Value } from "./values.js"
 *
 * @typedef {object} Draft The contents of the form.
 * @property {string} id Makes the browser replace the fields when the draft is replaced.
 * @property {string} text
 * @property {string} type The content type.
 * @property {{text: string, type: string}} initial The text and the type before the user's changes.
 * @property {string} origin Tells the user where the text came from.
 * @property {string} ttl The time to live, such as "30m", or "".
 * @property {boolean} keepExpiry Whether a write without a TTL keeps the expiry time of the values that it replaces.
 * @property {boolean} blind Whether the write is sent without a context.
 * @property {boolean} [needsChoice] Whether the user must choose a sibling before anything can be written.
 * @property {string[]} seenTags The ETags of the values that the key had when the draft was created.
 * @property {OpenObject["read"]} read The read from which the unchanged fields come.
 * @property {Partial<Draft>} changes The fields that the user has changed.
 * @property {number} edits The number of the latest change, or 0. The numbers rise across all drafts.
 * @property {string} [notEditable] Why the value cannot be edited as text.
 * @property {File} [file] The value to write instead of the text.
 * @property {Value} [source] The only value of the key, or the sibling that the user has chosen.
 * @property {boolean} [isChosen] Whether the source is such a sibling.
 * @property {Draft} [previous] The edited draft that the chosen sibling has replaced.
 */

/** A textarea becomes slow with more characters than this. */
const MAX_EDITED_CHARACTERS = 64 << 10;

/** The quorums of writes and deletes. An empty string means the bucket's default. They stay when the user opens another key. */
const quorums = { w: "", dw: "" };

let draftsCreated = 0, editsMade = 0;

/**
 * @param {OpenObject["read"]} read
 * @param {Value[]} [sources] The values that the content is made from.
 * @returns {Draft}
 */
function newDraft(read, sources = read.values) {
  const content = suggestMerge(sources);
  const notEditable = sources.some((value) => renderingOf(value).binary) ? "binary" : content.text.length > MAX_EDITED_CHARACTERS ? "too large" : "";
  const shown = { ...content, ...(notEditable && !content.needsChoice && { text: "", origin: "", notEditable }) };
  return { ...shown, initial: shown, source: sources.length === 1 ? sources[0] : undefined, read, seenTags: read.values.map((value) => value.tag),
    id: String(++draftsCreated), ttl: "", keepExpiry: true, blind: false, changes: {}, edits: 0 };
}

/**
 * Returns the draft for the latest read. The fields that the user has not changed follow that read, because a write of the old
 * bytes, type or encoding would undo another client's change.
 * @type {(object: OpenObject) => ?Draft}
 */
export function draftAfterRead({ draft, read }) {
  if (!draft?.edits) return null;
  if (draft.isChosen || draft.read === read) return draft;

  const { changes, edits } = draft, latest = newDraft(read);
  const hasInput = "text" in changes || changes.file;
  if (!hasInput) return { ...latest, ...changes, changes, edits };

  const { text, type, initial, source, notEditable } = latest, isSameKind = source && notEditable === draft.notEditable;
  return isSameKind ? Object.assign(draft, { text, type, initial, source, read }, changes) : draft;
}

/**
 * Applies a change by the user to the draft, which is then kept until it is written or discarded.
 * @param {OpenObject} object
 * @param {Draft} draft The draft that the form shows. A read may have replaced the object's draft since the last frame.
 * @param {Partial<Draft>} [change]
 */
function editDraft(object, draft, change) {
  object.draft = Object.assign(draft, change, { changes: { ...draft.changes, ...change }, edits: ++editsMade });
  object.draft = draftAfterRead(object);
  object.outcome = null;
}

/** @type {(object: OpenObject, sibling: Value, label: string) => void} */
export function chooseSibling(object, sibling, label) {
  const previous = object.draft?.previous || (object.draft?.edits ? object.draft : undefined);
  object.draft = { ...newDraft(object.read, [sibling]), origin: `This is a copy of ${label}.`, isChosen: true, previous };
  if (previous) editDraft(object, object.draft);
}

/** @type {(object: OpenObject) => Value[]} The values whose metadata and expiry time the write carries over. */
const sourcesOf = ({ draft, read }) => draft.isChosen ? [draft.source] : read.values;

/** @type {(object: OpenObject) => ?string} The latest expiry time of the values that the write replaces, or null if one of them never expires. */
function currentExpiry(object) {
  const times = sourcesOf(object).map((value) => value.expires);
  return times.every(Boolean) && times.sort((a, b) => Date.parse(b) - Date.parse(a))[0] || null;
}

/** @type {(path: string, ttl?: string) => string} Adds the write quorums that the user has chosen, and any TTL, to a path. */
export function withQuorums(path, ttl) {
  const query = new URLSearchParams(Object.entries({ ...quorums, ttl }).filter(([, value]) => value)).toString();
  return query ? `${path}?${query}` : path;
}

/** @type {(object: OpenObject) => Object<string, string>} */
export function contextHeader({ read, dataType }) {
  const context = dataType ? read.typed?.context : read.headers.get("X-Cartwheel-Context");
  return context ? { "X-Cartwheel-Context": context } : {};
}

/** @type {(object: OpenObject) => string} */
const writeURL = ({ read, path }) => isLinearizable(read) ? path : withQuorums(path);

/**
 * @typedef {object} Content
 * @property {string | Blob | Uint8Array} [body]
 * @property {?string} [encoding] The Content-Encoding.
 * @property {boolean} [needsCompression] Whether the body lacks that encoding so far.
 * @property {string} [note] Says how the console converts the value.
 * @property {string} [error] Why the draft cannot be written.
 */

/** @type {(draft: Draft) => Content} Returns the stored bytes, unless the user has changed the content or its charset. */
function contentOf({ text, type, initial, source, file, notEditable }) {
  if (type !== initial.type && !/^[!-~][ -~]*$/.test(type)) return { error: "Enter a content type that has only ASCII characters, such as text/plain." };

  const encoding = source?.encoding, charset = charsetOf(type), isConverted = !file && !notEditable && charset !== charsetOf(initial.type);
  const isUnchanged = source && !file && !isConverted && text === initial.text, isPlainText = !notEditable && !encoding && charset === "utf-8";
  if (isUnchanged) return { body: isPlainText ? text : source.stored ?? source.data, encoding };
  if (notEditable && !file) return { error: "Choose a sibling or a file." };

  const needsCompression = !!source?.stored && canCompress(encoding);
  const note = [
    !file && (isConverted || charset !== "utf-8") && `The text will be stored in the charset ${charset}.`,
    encoding && (needsCompression ? `The new value will be compressed with ${encoding}.` : `The new value will be stored without the Content-Encoding ${encoding}.`),
  ].filter(Boolean).join(" ");
  return { ...(file ? { body: file } : encodeText(text, type)), encoding: needsCompression ? encoding : null, needsCompression, note };
}

/**
 * Builds a write. A node stores only the metadata that a write sends, so the write repeats it.
 * @type {(object: OpenObject) => Content & {headers: Object<string, string>, forecast: import("./expiry.js").Forecast, command: string, isValid: boolean}}
 */
function planWrite(object) {
  const { draft, read, bucketTTL } = object, { ttl, keepExpiry: keep } = draft, content = contentOf(draft), current = currentExpiry(object);
  const expires = ttl ? `+${ttl}` : keep && current;
  const headers = {
    "Content-Type": draft.type, ...(expires && { "X-Cartwheel-Expires": expires }), ...(content.encoding && { "Content-Encoding": content.encoding }),
    ...mergeMetadata(sourcesOf(object)), ...(!draft.blind && contextHeader(object)),
  };
  const forecast = forecastWrite({ ttl, current, keep, bucketTTL }, isLinearizable(read) && "X-Cartwheel-Context" in headers);
  const command = curlCommand("PUT", writeURL(object), { headers, body: content.needsCompression ? new Blob() : content.body });
  return { ...content, headers, forecast, command, isValid: !content.error && !forecast.isError };
}

/** @typedef {Omit<import("./confirm.js").Question, "place">} Question */

/** @type {Question} */
export const DELETE_QUESTION = { title: "Delete this key?", details: ["A delete cannot be undone."], label: "Delete this key", destructive: true };

/** @type {(object: OpenObject, plan: ReturnType<typeof planWrite>) => Question} */
function writeQuestion(object, { note, forecast, command }) {
  const { draft, read } = object, { values } = read;
  const overwrites = draft.blind && "The write has no context, so it also replaces values that you have not seen.";
  if (!values.length) return { title: "Create this key?", details: [overwrites, note, forecast.text], label: "Create", command };
  const hasNewValue = values.some((value) => !draft.seenTags.includes(value.tag));
  return {
    title: values.length > 1 ? `Replace the ${values.length} siblings?` : "Replace the value?", label: "Replace", destructive: true, command,
    details: [
      "Anything that the new value does not contain is lost.",
      overwrites,
      // The JSON form of siblings has U+FFFD, whose bytes these are, in place of invalid UTF-8.
      sourcesOf(object).some(({ meta }) => meta.join().includes("\xef\xbf\xbd")) && "Bytes of the metadata that are not valid UTF-8 become U+FFFD.",
      draft.isChosen && values.length > 1 && "Only the chosen sibling keeps its metadata, index terms and links.",
      hasNewValue && h("b", "The key has been written since you began to edit, and your text may lack that change."),
      note,
      forecast.text,
    ],
  };
}

/** @type {(object: OpenObject, response: import("./api.js").ApiResponse) => Promise<OpenObject["outcome"]>} Reloads the object after a success. */
async function outcomeOf(object, response) {
  if (response.status !== 204) return { ok: false, text: describeConflict(response) || describeFailure(response) };

  !isLinearizable(response) && await object.load("?r=all") || await object.load();
  return { ok: true, text: describeReceipt(response, "write") };
}

/** @type {(object: OpenObject) => Promise<void>} */
async function deleteKey(object) {
  const url = writeURL(object), request = { headers: contextHeader(object) };
  if (!await confirmAction({ ...DELETE_QUESTION, place: object.place, command: curlCommand("DELETE", url, request) })) return;
  await object.exclusively(async () => outcomeOf(object, await sendRequest("DELETE", url, request)));
}

/** @type {(object: OpenObject) => Promise<void>} */
async function writeDraft(object) {
  const draft = currentDraft(object), { edits } = draft;
  const plan = planWrite(object), { headers, body, encoding, needsCompression } = plan;
  if (!plan.isValid || !await confirmAction({ ...writeQuestion(object, plan), place: object.place })) return;

  await object.exclusively(async () => {
    await object.readBucket();
    const isAsConfirmed = object.draft === draft && planWrite(object).forecast.text === plan.forecast.text;
    if (!isAsConfirmed) return { ok: false, text: "Nothing was written, because the value or its expiry time has just changed. Check the form, and write again." };

    const response = await sendRequest("PUT", writeURL(object), { headers, body: needsCompression ? await compress(body, encoding) : body });
    const outcome = await outcomeOf(object, response);
    if (!outcome.ok) return outcome;
    if (!object.readError && !object.read.values.length) return { ok: false, text: "The value was written, but has already expired or been deleted. Your edits are kept." };
    if (object.draft?.edits > edits) return { ok: false, text: "The write succeeded, but your later changes have not been written yet." };

    object.draft = null;
    return outcome;
  });
}

/** @type {(object: OpenObject) => Draft} Creates the object's draft if it has none, as is the case after a read. */
const currentDraft = (object) => object.draft ||= newDraft(object.read);

/** @type {(response: import("./api.js").ApiResponse) => string} Describes a failed condition in a consistent type, and returns "" for any other failure. */
function describeConflict(response) {
  if (response.code !== "precondition_failed" || !isLinearizable(response)) return "";
  const version = response.headers.get("X-Cartwheel-Version");
  return `Nothing was changed, because the key ${version ? `now has version ${version}` : "no longer has a value"}. Refresh to see its current state, and then try again. Your edits are kept.`;
}

/** @type {(object: OpenObject) => unknown} The textarea, or a note on what will be written instead. */
function valueField(object) {
  const { draft } = object, { file } = draft;
  if (file) return h("p", `The new value is the file “${formatName(file.name)}” (${formatBytes(file.size)}).`);
  if (draft.notEditable) return h("p", `This value is ${draft.notEditable} and cannot be edited as text.${draft.source ? " A write keeps its bytes, unless you choose a file." : ""}`);
  const rows = Math.min(12, Math.max(3, draft.text.split("\n", 12).length + 1));
  const oninput = ({ currentTarget }) => editDraft(object, draft, { text: restoreLineEndings(currentTarget, draft.text, draft.initial.text) });
  return memo([draft, rows], () => h("textarea", { "data-key": draft.id, rows, dir: "auto", spellcheck: "false", "aria-label": "New value", oninput }, draft.text));
}

/** @type {(object: OpenObject) => HTMLElement} The type of a file is only a guess, so it applies only to a new key whose type is not set. */
function fileField(object) {
  const { draft, read } = object;
  const guessType = (file) => file ? file.type || "application/octet-stream" : draft.initial.type;
  function onchange({ currentTarget: { files: [file] } }) {
    const needsType = !read.values.length && draft.type === guessType(draft.file);
    editDraft(object, draft, { file, ...(needsType && { type: guessType(file) }) });
  }
  return h("label", "Use a file as the value", h("input", { type: "file", "data-key": draft.id, onchange }));
}

/** @type {(object: OpenObject) => HTMLElement} */
function optionFields(object) {
  const { draft } = object;
  const input = (label, name, placeholder) => h("label", label, textField({
    name, "data-key": draft.id, value: draft[name], placeholder, oninput: (event) => editDraft(object, draft, { [name]: event.currentTarget.value }) }));
  return h("div.options", input("Content type", "type"), input("Time to live (TTL)", "ttl", "90s, 30m or 7d"), !isLinearizable(object.read) && quorumFields(object));
}

/** @type {(object: OpenObject) => HTMLElement[]} */
export function quorumFields({ explanation, read }) {
  const replicas = explanation?.n || read.receipt?.n || 3;
  const levels = ["", ...Array.from({ length: replicas }, (_, i) => String(i + 1)), "quorum", "all", ...zoneQuorums()];
  const field = (label, name, help) => {
    if (!levels.includes(quorums[name])) quorums[name] = "";
    return h("label", { title: help }, label, dropdown({ name }, levels, quorums[name], (level) => { quorums[name] = level; }, (level) => level || "Bucket default"));
  };
  return [
    field("Write quorum (W)", "w", "The number of replicas that must acknowledge the write"),
    field("Durable writes (DW)", "dw", "The number of replicas that must have stored the write. The write waits for the larger of W and DW."),
  ];
}

/** @type {(object: OpenObject, canWrite: boolean) => HTMLElement} */
function actionButtons(object, canWrite) {
  const { draft, outcome, place, isSending, read: { values } } = object;
  const action = (label, run, style, disabled) => button(label, () => keepFocusNearby(run), { class: style, disabled: disabled || isSending });
  return h("div.actions",
    action(values.length > 1 ? "Resolve siblings" : "Write", () => writeDraft(object), "main", !canWrite),
    values.length > 0 && action("Delete…", () => deleteKey(object)),
    !values.length && place.type === "default" && !draft.edits && h("a", { href: dataLink("counters", place.bucket, place.key) }, "Create a counter instead"),
    draft.previous ? action("Restore my changes", () => editDraft(object, draft.previous), "quiet")
      : draft.edits > 0 && action("Discard my changes", () => { object.draft = null; }, "quiet"),
    outcomeText(outcome, isSending));
}

/** @type {(object: OpenObject) => HTMLElement} */
export function editorPanel(object) {
  const { values, headers, receipt } = object.read, draft = currentDraft(object);
  const title = values.length > 1 ? "Merge the siblings" : values.length ? "Edit the value" : "Write a value";
  if (draft.needsChoice) return section("editor", title, h("p", draft.origin), actionButtons(object, false));

  const { note, error, forecast, command, isValid } = planWrite(object);
  const contextHelp = draft.blind ? "Without a context, the write replaces the current values, even those that you have not read."
    : isLinearizable(object.read) ? "The write succeeds only if the key has not changed since you read it."
      : receipt?.lossy ? "In this bucket the last write wins, with or without a context."
        : "The write replaces only the values that you have read. A value written since then becomes a sibling.";
  return section("editor", title,
    draft.origin && h("p.soft", draft.edits && !draft.previous ? "Your changes have not been written yet." : draft.origin),
    valueField(object),
    fileField(object),
    optionFields(object),
    draft.type.includes("json") && !draft.notEditable && !draft.file && !isJSON(draft.text) && errorText("The value is not valid JSON."),
    error ? errorText(error) : !!note && h("p.soft", note),
    forecastView(forecast),
    !draft.ttl && currentExpiry(object) && checkbox("Keep the current expiry time", draft.keepExpiry, (keepExpiry) => editDraft(object, draft, { keepExpiry })),
    headers.has("X-Cartwheel-Context") && checkbox("Send the context", !draft.blind, (checked) => editDraft(object, draft, { blind: !checked }), contextHelp),
    actionButtons(object, isValid),
    isValid && commandBox(command));
}
