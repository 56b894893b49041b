// A list of buckets or keys that is loaded one page at a time, together with the details of each row.

import { bucketPath, bucketsPath, curlCommand, dataLink, errorMessage, isMissing, parseJSON, sendRequest } from "./api.js";
import { BUILT_IN_TYPES } from "./datatypes.js";
import { button, commandBox, form, h, inlineField, table } from "./dom.js";
import { formatCount, formatName } from "./format.js";
import { scheduleRender } from "./state.js";

export const PAGE_SIZE = 25;

/** The number of rows whose details are requested at once. Browsers open six connections per host, and polling needs some of them. */
const CONCURRENCY = 3;

/**
 * @typedef {{type: string, bucket?: string}} Place
 *
 * @typedef {object} Entry One bucket or key.
 * @property {string} encoded The percent-encoded name, which preserves every byte.
 * @property {?string} name The name, or null if it is not valid UTF-8.
 * @property {any} [details] The result of the listing's loadDetails function, once it has arrived.
 * @property {string} [type] The type of a bucket, in the list of all types.
 *
 * @typedef {object} Page
 * @property {Entry[]} entries
 * @property {any} [next] The continuation of the next page, if there is one.
 * @property {string[]} errors Says what is missing from the page.
 * @property {string[]} urls
 */

/** Aborts the requests for the page that is being loaded. Only one listing is visible at a time. */
let controller = new AbortController();

/** Stops loading the current page, for example because the user has left it. */
export function cancelListing() {
  controller.abort();
  controller = new AbortController();
}

/** @type {(encoded: string) => Entry} */
export function entryOf(encoded) {
  try { return { encoded, name: decodeURIComponent(encoded) }; } catch { return { encoded, name: null }; }
}

/**
 * Shows the name of an entry as a link. A name that is not UTF-8 is shown percent-encoded, without a link.
 * @type {(entry: Entry, parent: Place) => HTMLElement}
 */
export const entryName = ({ name, encoded }, { type, bucket }) => name == null
  ? h("span.name", encoded, h("small", "percent-encoded (not UTF-8)"))
  : h("a.name", { href: dataLink(type, bucket, name), dir: "auto" }, formatName(name));

/** @type {(place: Place) => string} The route that lists the keys of a bucket, or the buckets of a type. */
export const listPath = (place) => place.bucket ? `${bucketPath(place)}/keys` : bucketsPath(place.type);

/**
 * Requests a list or a count, and accepts gaps only if the node says that the result is then nearly complete.
 * @param {string} url
 * @param {AbortSignal} [signal]
 */
async function requestRange(url, signal) {
  let response = await sendRequest("GET", url, { signal });
  if (response.code === "may_miss_writes") {
    url += "&partial=true";
    response = await sendRequest("GET", url, { signal });
  }
  return { url, response, body: parseJSON(response) };
}

/** @type {(subject: string, gaps?: {reason: string}[]) => string[]} Returns a message if there are gaps. */
const describeGaps = (subject, gaps = []) => gaps.slice(0, 1).map(({ reason }) => `The ${subject} may lack recent writes and deletes: ${reason}.`);

export class Listing {
  /** @type {Page} */
  page = { entries: [], errors: [], urls: [] };
  prefix = "";
  loading = false;
  /** @type {any[]} The continuation of each page from the first to the current one. */
  #pages = [""];

  /**
   * @param {Place} place
   * @param {(entry: Entry, signal: AbortSignal) => Promise<any>} loadDetails
   */
  constructor(place, loadDetails) {
    this.place = place;
    this.kind = place.bucket ? "keys" : "buckets";
    this.path = listPath(place);
    this.loadDetails = loadDetails;
  }

  /** @type {(query: string, path?: string) => string} */
  url(query, path = this.path) {
    return `${path}?${query}${this.prefix ? `&prefix=${encodeURIComponent(this.prefix)}` : ""}`;
  }

  /**
   * @param {any} continuation It is "" for the first page.
   * @param {AbortSignal} signal
   * @param {{place?: Place, limit?: number, subject?: string}} [source] The subject names the list in an error.
   * @returns {Promise<Page>}
   */
  async fetchPage(continuation, signal, { place = this.place, limit = PAGE_SIZE, subject = this.kind } = {}) {
    const query = `limit=${limit}&encoding=url${continuation && `&continuation=${encodeURIComponent(continuation)}`}`;
    const { url, response, body } = await requestRange(this.url(query, listPath(place)), signal), page = { entries: [], errors: [], urls: [url] };
    if (isMissing(response) && BUILT_IN_TYPES.has(place.type)) return page; // Its first update creates such a type.
    if (!body?.[this.kind]) return { ...page, errors: [`The ${subject} could not be listed: ${errorMessage(response)}`] };
    return { ...page, entries: body[this.kind].map(entryOf), next: body.continuation, errors: describeGaps(`list of ${subject}`, body.gaps) };
  }

  /**
   * Loads a page, and then the details of its rows.
   * @param {any[]} [pages] The continuations that lead to the page. By default the current page is loaded again.
   */
  async load(pages = this.#pages) {
    cancelListing();
    const { signal } = controller;
    this.loading = true;
    this.page.errors = [];
    const page = await this.fetchPage(pages.at(-1), signal);
    if (signal.aborted) return;
    Object.assign(this, { loading: false, page });
    this.#pages = pages;
    const queue = [...page.entries];
    await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
      while (queue.length && !signal.aborted) {
        const entry = queue.shift(), details = await this.loadDetails(entry, signal);
        if (!signal.aborted) entry.details = details;
        scheduleRender();
      }
    }));
  }

  /** @returns {HTMLElement} */
  toolbar() {
    const filter = ({ prefix }) => {
      this.prefix = prefix.value;
      this.load([""]);
    };
    return form({ class: "toolbar", "data-key": this.path }, filter,
      inlineField("prefix", "Prefix", { value: this.prefix, "aria-label": `Show only ${this.kind} with this prefix` }),
      h("button", "Filter"), button("Refresh", () => this.load()));
  }

  /**
   * Builds the errors, the table or a message if there are no rows, the buttons for paging, and the curl command.
   * @param {import("./dom.js").Column[]} columns
   * @param {(entry: Entry) => import("./dom.js").Row} rowOf
   * @param {string} emptyText The message for an empty list without a prefix.
   * @param {unknown} [extra] Shown next to the range of rows.
   * @returns {unknown[]}
   */
  view(columns, rowOf, emptyText, extra) {
    const { entries, errors, next, urls } = this.page, first = (this.#pages.length - 1) * PAGE_SIZE, rows = entries.length;
    const range = `${this.kind === "keys" ? "Keys" : "Buckets"} ${formatCount(first + 1)} to ${formatCount(first + rows)}`;
    const empty = first ? `There are no more ${this.kind}.` : this.prefix ? `No ${this.kind} start with “${formatName(this.prefix)}”.` : emptyText;
    const pageButton = (label, enabled, pages) => button(label, () => this.loading || this.load(pages), { disabled: !enabled });
    return [
      h("div.error.missing", { role: "alert", hidden: !errors.length }, errors.map((error) => h("p", error))),
      rows > 0 && table(this.kind, columns, entries.map(rowOf)),
      h("div.bar.pager",
        h("p.soft", { role: "status" }, this.loading ? "Loading…" : rows ? [range, extra] : !errors.length && empty),
        (first > 0 || !!next) && h("div.actions",
          pageButton("Previous", first > 0, this.#pages.slice(0, -1)), pageButton("Next", next, [...this.#pages, next]))),
      urls.length > 0 && commandBox(urls.map((url) => curlCommand("GET", url)).join("\n")),
    ];
  }
}

/** The number of keys in a bucket. Counting scans the bucket, so it happens only on request. */
export class KeyCount {
  #result = null;
  #failure = "";

  /** @param {string} url */
  constructor(url) {
    this.url = url;
  }

  /** @type {(label: string, format: (keys: number) => string) => unknown} Shows the result, or the button that requests it. */
  view(label, format) {
    const failure = this.#failure && h("small.error", { role: "alert" }, this.#failure);
    if (this.#result != null) return typeof this.#result === "number" ? [format(this.#result), failure] : this.#result;
    return [button(label, () => this.#request(), { class: "quiet count", title: "Counting scans the whole bucket" }), failure];
  }

  async #request() {
    this.#result = " Counting…";
    const { response, body } = await requestRange(this.url);
    this.#result = body?.count ?? null;
    this.#failure = this.#result == null ? `The keys could not be counted: ${errorMessage(response)}` : describeGaps("count", body.gaps).join("");
  }
}
