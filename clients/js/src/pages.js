// Lists and index queries. They use pages instead of streams, because any node can repeat a page that was cut off.

import { checkInteger, checkName, checkNumber, checkOptions } from "./arguments.js";
import { Call } from "./call.js";
import { escapeName, unescapeName } from "./encoding.js";
import { PartialResultError, RequestError, UnavailableError } from "./errors.js";
import { gapsOf, refusesPartial } from "./previous.js";
import { typePath } from "./remote.js";
import { listedEntry } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { Cluster } from "./cluster.js" */
/** @import { Document, Params } from "./internal.js" */
/** @import { RemoteBucket } from "./remote.js" */
/**
 * @typedef {object} Source
 * @property {string} action
 * @property {string} path
 * @property {Params} params
 * @property {"buckets" | "keys"} field The field of a page that has the names.
 * @property {string} sizeParam
 */
/**
 * @template T
 * @typedef {(size: number, continuation: string | undefined) => Promise<api.Page<T> & {gaps?: api.Gap[]}>} PageReader
 */

const PAGE_SIZE = 1000;
const LIST_OPTIONS = ["prefix", "start", "limit", "partial", "signal"];

/**
 * @param {Cluster} cluster
 * @param {api.ListOptions & {type?: string}} options
 */
export function bucketListing(cluster, options) {
  checkOptions(options, ["type", ...LIST_OPTIONS]);
  const { type = "default", prefix, start } = options;
  const path = `${typePath(type)}/buckets`;
  const params = { prefix, start };
  return new Pager(cluster, { action: "list the buckets", path, params, field: "buckets", sizeParam: "limit" }, options).names();
}

/**
 * @param {RemoteBucket} bucket
 * @param {api.ListOptions} options
 */
export function keyListing({ cluster, name, path }, options) {
  checkOptions(options, LIST_OPTIONS);
  const params = { prefix: options.prefix, start: options.start };
  return new Pager(cluster, { action: `list the keys of ${name}`, path: `${path}/keys`, params, field: "keys", sizeParam: "limit" }, options);
}

/**
 * @param {RemoteBucket} bucket
 * @param {string} index
 * @param {api.Match} match
 * @param {api.QueryOptions} options
 */
export function indexListing({ cluster, name, path }, index, match, options) {
  checkOptions(options, ["partial", "allowEmpty", "limit", "signal"]);
  checkName("index", index);
  const terms = typeof match === "object" ? [match.from, match.to] : [match];
  const segments = terms.map((term) => {
    if (typeof term !== "number" && typeof term !== "bigint") checkName("term", term);
    return escapeName(String(term));
  });

  /** @type {Source} */
  const source = {
    action: `query the index ${index} of ${name}`,
    path: `${path}/index/${escapeName(index)}/${segments.join("/")}`,
    params: {},
    field: "keys",
    sizeParam: "max_results",
  };
  const isAlwaysDeclared = /_num$/i.test(index);
  return new Pager(cluster, source, { ...options, allowEmpty: options.allowEmpty && !isAlwaysDeclared });
}

/**
 * @param {RemoteBucket} bucket
 * @param {api.CountOptions} options
 */
export async function countKeys({ cluster, name, path }, options) {
  checkOptions(options, ["prefix", "partial", "signal"]);
  const call = new Call(`count the keys of ${name}`);
  const document = await readRange(cluster, call, `${path}/keys`, { keys: "count", prefix: options.prefix }, "count", options);

  const count = Number(document.count);
  throwIfPartial(call.action, document.gaps, { count });
  return count;
}

/**
 * Sends one request of a list, a count or a query.
 * @param {Cluster} cluster
 * @param {Call} call
 * @param {string} path
 * @param {Params} params
 * @param {keyof Document} field
 * @param {api.CountOptions} options
 * @returns {Promise<Document & {gaps: api.Gap[]}>}
 */
async function readRange(cluster, call, path, params, field, { partial = false, signal }) {
  const send = (/** @type {boolean} */ isPartial) =>
    cluster.runJson(call, { method: "GET", path: `/v1${path}`, params: { ...params, partial: isPartial || undefined } }, field, signal);

  try {
    const document = await send(partial).catch((error) => {
      if (!refusesPartial(error)) throw error;
      call.restart();
      return send(false);
    });
    return { ...document, gaps: gapsOf(call, document, partial) };
  } catch (error) {
    if (error instanceof UnavailableError && error.code === "may_miss_writes") error.message += " (In JavaScript, pass partial: true.)";
    throw error;
  }
}

/**
 * @param {string} action
 * @param {api.Gap[]} gaps
 * @param {{page?: api.Page<unknown>, count?: number}} [result]
 */
function throwIfPartial(action, gaps, result) {
  if (gaps.length === 0) return;

  gaps.sort((a, b) => a.partition - b.partition);
  const extent = gaps[0].partition < 0 ? "completely" : `in ${gaps.length} of its partitions`;
  throw new PartialResultError(`Could not ${action} ${extent}, so results may be missing or outdated: ${gaps[0].reason}`, { gaps, ...result });
}

/** Reads the names or the entries of one list or query. */
class Pager {
  #cluster;
  #source;
  #options;

  /**
   * @param {Cluster} cluster
   * @param {Source} source
   * @param {api.QueryOptions} options
   */
  constructor(cluster, source, options) {
    const { limit = Infinity } = options;
    checkNumber("limit", limit, 0);
    if (limit !== Infinity) checkInteger('option "limit"', limit);
    this.#cluster = cluster;
    this.#source = source;
    this.#options = { ...options, limit };
  }

  names() {
    const { field } = this.#source;
    return this.#toListing(async (size, after) => {
      const { [field]: names = [], continuation, gaps } = await this.#request(field, {}, size, after);
      return { items: names.map(unescapeName), continuation, gaps };
    });
  }

  /**
   * @template T
   * @param {RemoteBucket} bucket
   * @param {api.BucketOptions<T>["merge"]} merge
   */
  entries(bucket, merge) {
    return this.#toListing(async (size, after) => {
      const params = { values: true, inline_json: false, resolve: await bucket.readRule(this.#options.signal) };
      const { objects = [], continuation, gaps } = await this.#request("objects", params, size, after);
      const entries = objects.map((object) => listedEntry(object, merge));
      return { items: entries.filter(({ exists }) => exists), continuation, gaps };
    });
  }

  /**
   * @template T
   * @param {PageReader<T>} readPage
   * @returns {api.Listing<T>}
   */
  #toListing(readPage) {
    const page = (/** @type {string | null | undefined} */ after) => this.#readOnePage(readPage, after ?? undefined);
    return Object.assign(this.#readAllPages(readPage), { page });
  }

  /**
   * @template T
   * @param {PageReader<T>} readPage
   * @param {string | undefined} after
   */
  async #readOnePage(readPage, after) {
    const { limit } = this.#options;
    checkNumber("limit", limit, 1);
    const { gaps = [], ...page } = await readPage(limit === Infinity ? PAGE_SIZE : limit, after);
    throwIfPartial(this.#source.action, gaps, { page });
    return page;
  }

  /**
   * @template T
   * @param {PageReader<T>} readPage
   * @returns {AsyncGenerator<T, void>}
   */
  async *#readAllPages(readPage) {
    /** @type {Map<number, api.Gap>} */
    const gaps = new Map();
    /** @type {string | undefined} */
    let after;
    for (let remaining = this.#options.limit; remaining > 0; ) {
      const page = await readPage(Math.min(remaining, PAGE_SIZE), after);
      for (const gap of page.gaps ?? []) gaps.set(gap.partition, gap);
      for (const item of page.items) {
        this.#cluster.throwIfAborted(this.#options.signal);
        yield item;
      }

      remaining -= page.items.length;
      after = page.continuation;
      if (!after) break;
    }
    throwIfPartial(this.#source.action, [...gaps.values()]);
  }

  /**
   * @param {keyof Document} field
   * @param {Params} extraParams
   * @param {number} size
   * @param {string | undefined} continuation
   * @returns {Promise<Document>}
   */
  async #request(field, extraParams, size, continuation) {
    const { action, path, params, sizeParam } = this.#source;
    const allParams = { ...params, ...extraParams, encoding: "url", [sizeParam]: size, continuation };
    const call = new Call(action);
    try {
      return await readRange(this.#cluster, call, path, allParams, field, this.#options);
    } catch (error) {
      if (!(error instanceof RequestError && error.code === "unknown_index")) throw error;

      // An index of headers vanishes with its last entry, which can also happen between two pages.
      if (this.#options.allowEmpty || continuation) {
        this.#cluster.warn(call.result.error);
        return {};
      }
      error.message += " If this is an index of headers that may be empty, pass allowEmpty: true.";
      throw error;
    }
  }
}
