// Code generated from src/pages.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkInteger, checkName, checkNumber, checkOptions } = require("./arguments.js");
const { Call } = require("./call.js");
const { escapeName, unescapeName } = require("./encoding.js");
const { PartialResultError, RequestError } = require("./errors.js");
const { typePath } = require("./remote.js");
const { listedEntry } = require("./values.js");
const PAGE_SIZE = 1000;
const LIST_OPTIONS = ["prefix", "start", "limit", "signal"];
function bucketListing(cluster, options) {
  checkOptions(options, ["type", ...LIST_OPTIONS]);
  const { type = "default", prefix, start } = options;
  const path = `${typePath(type)}/buckets`;
  const params = { prefix, start };
  return new Pager(cluster, { action: "list the buckets", path, params, field: "buckets", sizeParam: "limit" }, options).names();
}
function keyListing({ cluster, name, path }, options) {
  checkOptions(options, LIST_OPTIONS);
  const params = { prefix: options.prefix, start: options.start };
  return new Pager(cluster, { action: `list the keys of ${name}`, path: `${path}/keys`, params, field: "keys", sizeParam: "limit" }, options);
}
function indexListing({ cluster, name, path }, index, match, options) {
  checkOptions(options, ["partial", "allowEmpty", "limit", "signal"]);
  checkName("index", index);
  const terms = typeof match === "object" ? [match.from, match.to] : [match];
  const segments = terms.map((term) => {
    if (typeof term !== "number" && typeof term !== "bigint") checkName("term", term);
    return escapeName(String(term));
  });
  const source = {
    action: `query the index ${index} of ${name}`,
    path: `${path}/index/${escapeName(index)}/${segments.join("/")}`,
    params: { partial: options.partial || undefined },
    field: "keys",
    sizeParam: "max_results",
  };
  const isAlwaysDeclared = /_num$/i.test(index);
  return new Pager(cluster, source, { ...options, allowEmpty: options.allowEmpty && !isAlwaysDeclared });
}
async function countKeys({ cluster, name, path }, options) {
  checkOptions(options, ["prefix", "signal"]);
  const request = { method: "GET", path: `/v1${path}/keys`, params: { keys: "count", prefix: options.prefix } };
  const { count } = await cluster.runJson(new Call(`count the keys of ${name}`), request, "count", options.signal);
  return Number(count);
}
class Pager {
  #cluster;
  #source;
  #options;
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
  entries(bucket, merge) {
    return this.#toListing(async (size, after) => {
      const params = { values: true, inline_json: false, resolve: await bucket.readRule(this.#options.signal) };
      const { objects = [], continuation, gaps } = await this.#request("objects", params, size, after);
      const entries = objects.map((object) => listedEntry(object, merge));
      return { items: entries.filter(({ exists }) => exists), continuation, gaps };
    });
  }
  #toListing(readPage) {
    const page = (/** @type {string | null | undefined} */ after) => this.#readOnePage(readPage, after ?? undefined);
    return Object.assign(this.#readAllPages(readPage), { page });
  }
  async #readOnePage(readPage, after) {
    const { limit } = this.#options;
    checkNumber("limit", limit, 1);
    const { gaps = [], ...page } = await readPage(limit === Infinity ? PAGE_SIZE : limit, after);
    this.#throwIfPartial(gaps, page);
    return page;
  }
  async *#readAllPages(readPage) {
    const gaps = new Map();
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
    this.#throwIfPartial([...gaps.values()]);
  }
  async #request(field, extraParams, size, continuation) {
    const { action, path, params, sizeParam } = this.#source;
    const request = { method: "GET", path: `/v1${path}`, params: { ...params, ...extraParams, encoding: "url", [sizeParam]: size, continuation } };
    const call = new Call(action);
    try {
      return await this.#cluster.runJson(call, request, field, this.#options.signal);
    } catch (error) {
      if (!(error instanceof RequestError && error.code === "unknown_index")) throw error;
      if (this.#options.allowEmpty || continuation) {
        this.#cluster.warn(call.result.error);
        return {};
      }
      error.message += " If this is an index of headers that may be empty, pass allowEmpty: true.";
      throw error;
    }
  }
  #throwIfPartial(gaps, page) {
    if (gaps.length === 0) return;
    gaps.sort((a, b) => a.partition - b.partition);
    const failure = `Could not ${this.#source.action} in ${gaps.length} of its partitions`;
    throw new PartialResultError(`${failure}, so results may be missing or outdated: ${gaps[0].reason}`, { gaps, page });
  }
}
module.exports = { bucketListing, keyListing, indexListing, countKeys };
