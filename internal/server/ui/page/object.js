// The page of one key: it reads the object and arranges its values, the editor, the causal history and the replicas.

import { decodeJSON, describeReceipt, errorMessage, isLinearizable, isMissing, keyPath, parseSiblings, parseValue, sendRequest, storedEncoding } from "./api.js";
import { causalityPanel } from "./causality.js";
import { COUNTER_CONTENT_TYPE, fetchBucket, legacyCounter, readTyped } from "./datatypes.js";
import { button, errorText, h, memo } from "./dom.js";
import { chooseSibling, draftAfterRead, editorPanel } from "./editor.js";
import { durationLabel } from "./props.js";
import { fetchExplanation, holds, replicasPanel, withoutTombstones } from "./replicas.js";
import { scheduleRender, state } from "./state.js";
import { typedPanel } from "./typed.js";
import { Updater } from "./updates.js";
import { valueCards } from "./values.js";

/** The replicas and the bucket are inspected again after this many milliseconds, which is once per poll. */
const EXPLAIN_INTERVAL = 1900;

/** @type {import("./replicas.js").Quorums} These settings stay when the user opens another key. */
const quorums = { mode: "read", r: 2, w: 2, strict: false };

/**
 * Reads the stored values of a key. Siblings need a second read, because a conflict does not preserve the bytes of JSON values,
 * and the bucket's "resolve" rule would hide siblings that a write then replaces. So does a compressed value, because the browser
 * returns only its decoded bytes, or fails to decode them.
 * @type {(path: string, query: string, isConsistent?: boolean) => Promise<OpenObject["read"]>}
 */
async function readValues(path, query, isConsistent) {
  const first = await sendRequest("GET", path + query), resolveRule = first.receipt?.resolved, encoding = storedEncoding(first);
  const mayBeEncoded = encoding || first.status === 406 || !first.status;
  if (!resolveRule && first.code !== "conflict" && !mayBeEncoded) return { ...first, values: first.status === 200 ? [parseValue(first)] : [] };

  const response = await sendRequest("GET", `${path}${query ? `${query}&` : "?"}format=json&inline_json=false${isConsistent ? "" : "&resolve=siblings"}`);
  const hasValues = response.status === 200 || response.status === 409 && decodeJSON(response.data)?.siblings;
  if (!hasValues) return { ...response, values: [] };

  const values = parseSiblings(response), isSameValue = encoding && values.length === 1 && response.headers.get("ETag") === `W/${first.headers.get("ETag")}`;
  if (!isSameValue) return { ...response, status: 200, values, resolveRule };

  // A browser passes on the bytes of an encoding that it does not know.
  const [{ data: stored }] = values, isDecoded = encoding === "identity" || stored.some((byte, i) => byte !== first.data[i]);
  return { ...first, values: [{ ...parseValue(first), encoding, ...(isDecoded && { stored }) }] };
}

/** The state of the key that is open. A late response updates its own instance, never the next key's. */
export class OpenObject {
  /**
   * The last successful read, or else the first failed one. The read of a data type has "typed" instead of values.
   * "before" is the state of the replicas just before the read.
   * @type {?(import("./api.js").ApiResponse & {values: import("./values.js").Value[], resolveRule?: string,
   *   typed?: ?import("./datatypes.js").TypedValue, before: OpenObject["explanation"]})}
   */
  read = null;
  /** @type {import("./datatypes.js").DataType | undefined} */
  dataType;
  /** The TTL of the bucket, or "". */
  bucketTTL = "";
  updater = new Updater(this);
  /** Why the latest read failed, or "". */
  readError = "";
  /** @type {?import("./replicas.js").Explanation} */
  explanation = null;
  explainedAt = 0;
  /** @type {?import("./dom.js").Outcome} The outcome of the last write or delete. */
  outcome = null;
  /** @type {?import("./editor.js").Draft} */
  draft = null;
  /** Whether a write, an update or a delete is in flight. */
  isSending = false;
  #maxQuorum = Infinity;
  #readsStarted = 0;
  #shownRead = 0;

  /** @param {import("./data.js").Place} place */
  constructor(place) {
    this.place = place;
    this.path = keyPath(place);
  }

  /** @returns {boolean} Whether the user would lose a change or its outcome with this instance. */
  get isUnfinished() {
    return !!this.draft?.edits || this.isSending || this.updater.isBlocked;
  }

  /**
   * Reads the key. If the read fails, the result of the previous read stays visible.
   * @param {string} [query]
   * @returns {Promise<boolean>} Whether the read succeeded.
   */
  async load(query = "") {
    const number = ++this.#readsStarted, { r, w } = this.quorums;
    const [bucket, before] = await Promise.all([this.readBucket(), this.inspectReplicas()]);
    const { dataType, ...response } = bucket.failure ?? await this.#fetch(bucket, query);
    if (response.status === 401) return false; // the key is read again after the user signs in
    if (number < this.#shownRead) return true;

    // The first inspection did not know N, so its quorums may have been too large.
    this.#maxQuorum = response.receipt?.n ?? this.#maxQuorum;
    if (this.#maxQuorum < Math.max(r, w)) return this.load(query);

    const ok = isConclusive(response);
    if (ok) this.#shownRead = number;
    this.readError = ok ? "" : errorMessage(response);
    if (ok || !this.read) {
      this.dataType = dataType;
      this.read = { values: [], ...response, before };
      this.draft = draftAfterRead(this);
    }
    return ok;
  }

  /**
   * Reads the key as a data type if it has one, and otherwise as plain values.
   * @param {Awaited<ReturnType<typeof fetchBucket>>} bucket
   * @param {string} query
   * @returns {Promise<Partial<OpenObject["read"]> & {dataType?: import("./datatypes.js").DataType}>}
   */
  async #fetch({ dataType, props }, query) {
    if (dataType) return { ...await readTyped(dataType, query), dataType };
    const response = await readValues(this.path, query, props?.consistent), { values } = response, counter = legacyCounter(this.path);
    if (isMissing(response) && this.updater.isBlocked) return { ...response, typed: {}, dataType: counter };
    if (this.place.type === "default" && values.length && values.every((value) => value.type === COUNTER_CONTENT_TYPE)) {
      // A client can store any bytes with this content type. If the node rejects them as a counter, they are shown as a plain value.
      const read = await readTyped(counter, query);
      if (read.typed || !isConclusive(read)) return { ...read, typed: read.typed && { ...read.typed, context: response.headers.get("X-Cartwheel-Context") }, dataType: counter };
    }
    return response;
  }

  /** @param {() => Promise<OpenObject["outcome"]>} run A write, update or delete, during which the forms send no other. */
  async exclusively(run) {
    this.isSending = true;
    try { this.outcome = await run(); } finally { this.isSending = false; }
  }

  /** @returns {ReturnType<typeof fetchBucket>} Also updates bucketTTL. */
  async readBucket() {
    const bucket = await fetchBucket(this.place);
    if (!bucket.failure) this.bucketTTL = durationLabel(bucket.props?.ttl);
    return bucket;
  }

  /** @returns {Promise<OpenObject["explanation"]>} */
  async inspectReplicas() {
    this.explainedAt = Date.now();
    this.explanation = await fetchExplanation(this.place, this.quorums);
    scheduleRender();
    return this.explanation;
  }

  /** @returns {typeof quorums} The user's quorums, limited to N, because a node rejects larger ones. */
  get quorums() {
    return { ...quorums, r: Math.min(quorums.r, this.#maxQuorum), w: Math.min(quorums.w, this.#maxQuorum) };
  }
}

/** @type {OpenObject} */
let object;

/** @type {OpenObject[]} The open key and the unfinished ones, whose changes keep the context that they are based on. */
let objects = [];

addEventListener("beforeunload", (event) => { if (objects.some((other) => other.isUnfinished)) event.preventDefault(); });

/** @param {import("./data.js").Place} place */
export function openObject(place) {
  const opened = new OpenObject(place);
  objects = objects.filter((other) => other.isUnfinished);
  object = objects.find(({ path }) => path === opened.path) ?? opened;
  if (object !== opened) return;

  objects.push(opened);
  opened.load();
}

/** Reads the open key again, and keeps unsaved changes. */
export const reloadObject = () => object.load();

/**
 * Whether the response shows the state of the key. After any other response, a write would have no context and replace unseen values.
 * @type {(response: import("./api.js").ApiResponse) => boolean}
 */
const isConclusive = (response) => response.status === 200 || isMissing(response) || response.code === "wrong_data_type";

/** @returns {string} */
function describeRead() {
  const { headers, receipt, resolveRule, typed, values: { length } } = object.read;
  if (typed?.value != null) return "";
  if (resolveRule && length > 1) return `This key has ${length} siblings, which other clients receive merged with the rule “${resolveRule}”.`;
  if (length && isLinearizable(object.read)) return `This key is linearizable, and has version ${headers.get("X-Cartwheel-Version")}.`;
  if (length) return length > 1 ? `This key has ${length} siblings.` : "This key has one value.";
  if (!isMissing(object.read) || !receipt && !typed) return `The key could not be read: ${errorMessage(object.read)}`;
  if (isLinearizable(object.read)) return "This key is linearizable, and has no value.";
  if (!headers.get("X-Cartwheel-Deleted")) return typed ? "This key has no value." : "This key does not exist yet.";
  return receipt?.expired ? "The value of this key has expired." : "This key has been deleted.";
}

/** @type {(explanation: OpenObject["explanation"]) => string} */
const versionsOf = (explanation) => withoutTombstones(explanation.live).map((version) => version.vtag).sort().join();

/** @returns {boolean} Whether the replicas now have other values than the last read returned. */
function hasChanged() {
  const { explanation, read } = object;
  if (!explanation || !isConclusive(read)) return false;
  if (object.dataType) return !object.isSending && !!read.before && versionsOf(read.before) !== versionsOf(explanation);
  const visible = withoutTombstones(read.receipt?.lossy ? explanation.live.slice(-1) : explanation.live);
  const shown = visible.filter(({ vtag }) => read.values.some((value) => value.tag.startsWith(vtag)));
  // A read returns only one of several identical siblings, and it cannot have missed a version that every owner had.
  const owners = read.before?.owners.filter((owner) => !owner.error) ?? [];
  const isCopy = (version) => owners.length > 0 && owners.every((owner) => holds(owner, version));
  return shown.length !== read.values.length || !visible.every((version) => shown.includes(version) || isCopy(version));
}

/** @returns {HTMLElement} */
export function objectView() {
  const { read, explanation, path, readError, dataType, updater } = object;
  if (!read) return h("p.soft", "Loading…");
  if (read.status === 403) return h("section", errorText(errorMessage(read)), h("p.soft", "Sign out to use another token."));
  if (Date.now() - object.explainedAt > EXPLAIN_INTERVAL) {
    object.inspectReplicas();
    object.readBucket();
  }
  const refresh = (style) => button("Refresh", () => object.load(), { class: style });
  // A value of another type can only be deleted.
  const typedEditor = () => read.typed ? [typedPanel(object), updater.optionsPanel()] : read.code === "wrong_data_type" && h("section", updater.deleteButton(), updater.outcomeView());
  const editor = dataType ? typedEditor() : isConclusive(read) && editorPanel(object);
  const joinsSiblings = !!(dataType || read.resolveRule) || read.values.length === 1 && !hasChanged();
  const setQuorums = (change) => { Object.assign(quorums, change); object.inspectReplicas(); };
  return h("div.object", { "data-key": path },
    h("section",
      h("p.soft", `${describeRead()} ${isConclusive(read) ? describeReceipt(read, "read") : ""} `, refresh("quiet")),
      readError && isConclusive(read) && errorText(`The values below are from an earlier read, because the latest read failed: ${readError}`),
      hasChanged() && h("p.notice", { role: "status" }, "The replicas have changed since this read. ", refresh())),
    read.values.length > 0 && valueCards(read.values, explanation?.live || [], path, (value, label) => chooseSibling(object, value, label)),
    h("div.halves",
      h("div.stack", editor,
        !dataType && !isLinearizable(read) && explanation?.live.length > 0 && memo([explanation, state.nodes], () => causalityPanel(explanation, !!read.receipt?.lossy))),
      explanation && replicasPanel(object, joinsSiblings, setQuorums)));
}
