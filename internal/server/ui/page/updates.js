// Sends the updates and deletes of a typed value. An update whose outcome is unknown keeps its request id until the user retries it.

import { curlCommand, describeFailure, describeReceipt, isMissing, sendRequest } from "./api.js";
import { confirmAction } from "./confirm.js";
import { button, checkbox, commandBox, h, outcomeText, section, textField } from "./dom.js";
import { DELETE_QUESTION, contextHeader, quorumFields, withQuorums } from "./editor.js";
import { forecastUpdate, forecastView } from "./expiry.js";

/**
 * @import { OpenObject } from "./object.js"
 * @typedef {{method: string, url: string, headers: Object<string, string>, body?: string}} Request
 * @typedef {{request: Request, id: string, attempts: number, onApplied?: () => void}} Update
 */

/** @returns {string} A timed id, which has the time, a tag and random digits. */
const newRequestID = () => `${Date.now().toString(16).padStart(12, "0")}8ca79e${crypto.getRandomValues(new Uint8Array(7)).toHex()}`;

/** @type {(update: Update) => Request} */
const nextAttempt = ({ request, id, attempts }) =>
  ({ ...request, headers: { ...request.headers, "X-Cartwheel-Request-Id": id, "X-Cartwheel-Attempt": String(attempts + 1) } });

/** The state of the forms that update one key. */
export class Updater {
  /** @type {Map<string, any>} What the user has entered or chosen, by the id of the control. */
  controls = new Map();
  ttl = "";
  keepExpiry = true;
  /** @type {?Update} The update that is in flight, or whose outcome is unknown. */
  #unfinished = null;

  /** @param {OpenObject} object */
  constructor(object) {
    this.object = object;
  }

  /** @returns {boolean} Whether an update must be retried or abandoned before the next one. */
  get isBlocked() {
    return !this.object.isSending && !!this.#unfinished;
  }

  /** @returns {boolean} Whether an update without a TTL can either keep or clear the expiry time. A bucket's TTL would replace it. */
  get canKeepExpiry() {
    return !this.ttl && !this.object.bucketTTL && !!this.object.read.typed?.expires;
  }

  /** @returns {import("./expiry.js").Forecast} */
  get forecast() {
    const { read, bucketTTL } = this.object;
    return forecastUpdate({ ttl: this.ttl, current: read.typed?.expires, keep: this.keepExpiry, bucketTTL });
  }

  /**
   * Builds an update. It never repeats the expiry time of the read, because another client may have extended that time.
   * @param {string} operation JSON text, in which an amount keeps all of its digits.
   * @param {boolean} [removes] Whether the operation needs the context of the displayed read.
   * @returns {Request}
   */
  updateRequest(operation, removes) {
    const { path, legacy } = this.object.dataType, { context } = this.object.read.typed;
    const ttl = this.canKeepExpiry && !this.keepExpiry ? "never" : this.ttl;
    return {
      method: "POST", url: withQuorums(path, ttl), headers: { "Content-Type": legacy ? "text/plain" : "application/json" },
      body: removes && context ? `${operation.slice(0, -1)},"context":${JSON.stringify(context)}}` : operation,
    };
  }

  /**
   * Asks for a confirmation and sends a new update, unless the previous one is unfinished.
   * @param {Request} request
   * @param {import("./editor.js").Question} question
   * @param {() => void} [onApplied]
   */
  async send(request, question, onApplied) {
    if (this.object.isSending || this.isBlocked) return;
    const expiry = request.method === "POST" && this.forecast.text;
    const update = { request, id: newRequestID(), attempts: 0, onApplied }, command = curlCommand(request.method, request.url, nextAttempt(update));
    if (!await confirmAction({ ...question, details: [...question.details, expiry], place: this.object.place, command })) return;
    this.#unfinished = update;
    this.object.exclusively(() => this.#attempt());
  }

  /** @returns {Promise<OpenObject["outcome"]>} Sends the unfinished update, and then reloads the value. */
  async #attempt() {
    const { object } = this, update = this.#unfinished, { method, url, headers, body } = nextAttempt(update);
    update.attempts++;
    const response = await sendRequest(method, url, { headers, body }), { status } = response;
    const absent = method === "DELETE" && isMissing(response), ok = status === 200 || status === 204 || absent;
    // A rejected retry says nothing about the earlier attempts.
    const rejected = status >= 400 && status < 500 && update.attempts === 1;
    if (ok || rejected || response.code === "outcome_unknown") this.#unfinished = null;
    if (!ok) return { ok, text: describeFailure(response) };

    this.keepExpiry = true;
    update.onApplied?.();
    await object.load("?r=all") || await object.load();
    return { ok, text: absent ? "The key had no value to delete." : describeReceipt(response, "write") };
  }

  /** @returns {HTMLElement} The outcome of the last update, with the choices for an unknown outcome. */
  outcomeView() {
    const { outcome, isSending } = this.object;
    const abandon = () => { this.#unfinished = null; this.object.outcome = null; this.object.load(); };
    return h("div.outcome", { role: "status" },
      outcomeText(outcome, isSending),
      this.isBlocked && [h("p", "The outcome of the last update is unknown. A retry sends the same request id, so the update is applied only once."),
        h("div.actions", button("Retry", () => this.isBlocked && this.object.exclusively(() => this.#attempt()), { class: "main" }), button("Do not retry", abandon))]);
  }

  /** @returns {HTMLElement} */
  deleteButton() {
    const request = () => ({ method: "DELETE", url: withQuorums(this.object.path), headers: contextHeader(this.object) });
    return h("div.actions", button("Delete…", () => this.send(request(), DELETE_QUESTION)));
  }

  /** @returns {HTMLElement} The options of the updates, the button that deletes the key, and the command for the read or the retry. */
  optionsPanel() {
    const { read: { typed }, dataType } = this.object;
    const { method, url, ...request } = this.isBlocked ? nextAttempt(this.#unfinished) : { method: "GET", url: dataType.path };
    const oninput = (event) => { this.ttl = event.currentTarget.value; };
    return section("update-options", "Update options",
      h("fieldset", { disabled: this.isBlocked },
        h("div.options",
          h("label", "Time to live (TTL)", textField({ name: "ttl", value: this.ttl, placeholder: "90s, 30m or 7d", oninput })),
          quorumFields(this.object)),
        forecastView(this.forecast),
        this.canKeepExpiry && checkbox("Keep the current expiry time", this.keepExpiry, (checked) => { this.keepExpiry = checked; }),
        typed.value != null && this.deleteButton()),
      commandBox(curlCommand(method, url, request)));
  }
}
