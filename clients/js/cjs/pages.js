// Code generated from src/pages.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkInteger, checkName, checkNumber, checkOptions } = require("./arguments.js");
const { Call } = require("./call.js");
const { escapeName, unescapeName } = require("./encoding.js");
const { PartialResultError, RequestError, UnavailableError } = require("./errors.js");
const { gapsOf, refusesPartial } = require("./previous.js");
const { typePath } = require("./remote.js");
const { listedEntry } = require("./values.js");
const PAGE_SIZE = 1000;
const LIST_OPTIONS = ["prefix", "start", "limit", "partial", "signal"];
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
    params: {},
    field: "keys",
    sizeParam: "max_results",
  };
  const isAlwaysDeclared = /_num$/i.test(index);
  return new Pager(cluster, source, { ...options, allowEmpty: options.allowEmpty && !isAlwaysDeclared });
}
async function countKeys({ cluster, name, path }, options) {
  checkOptions(options, ["prefix", "partial", "signal"]);
  const call = new Call(`count the keys of ${name}`);
  const document = await readRange(cluster, call, `${path}/keys`, { keys: "count", prefix: options.prefix }, "count", options);
  const count = Number(document.count);
  throwIfPartial(call.action, document.gaps, { count });
  return count;
}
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
function throwIfPartial(action, gaps, result) {
  if (gaps.length === 0) return;
  gaps.sort((a, b) => a.partition - b.partition);
  const extent = gaps[0].partition < 0 ? "completely" : `in ${gaps.length} of its partitions`;
  throw new PartialResultError(`Could not ${action} ${extent}, so results may be missing or outdated: ${gaps[0].reason}`, { gaps, ...result });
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
    throwIfPartial(this.#source.action, gaps, { page });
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
    throwIfPartial(this.#source.action, [...gaps.values()]);
  }
  async #request(field, extraParams, size, continuation) {
    const { action, path, params, sizeParam } = this.#source;
    const allParams = { ...params, ...extraParams, encoding: "url", [sizeParam]: size, continuation };
    const call = new Call(action);
    try {
      return await readRange(this.#cluster, call, path, allParams, field, this.#options);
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
}
module.exports = { bucketListing, keyListing, indexListing, countKeys };
