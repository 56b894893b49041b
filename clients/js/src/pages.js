// Lists and index queries. They use pages instead of streams, because any node can repeat a page that was cut off.

import { checkName, checkNumber, checkOptions } from "./arguments.js";
import { Call, isSuccess } from "./call.js";
import { escapeName } from "./encoding.js";
import { PartialResultError } from "./errors.js";

/** @import * as api from "./api.js" */
/** @import { Cluster, Codec } from "./cluster.js" */
/** @import { Exchange } from "./exchange.js" */
/** @import { Page, Params, Result } from "./internal.js" */
/** @import { RemoteBucket } from "./remote.js" */
/** @typedef {"buckets" | "keys" | "objects"} Field */
/**
 * @typedef {object} Listing
 * @property {string} action
 * @property {string} path
 * @property {Params} params
 * @property {string} sizeParam
 * @property {number} [limit]
 * @property {boolean} [allowEmpty]
 * @property {AbortSignal} [signal]
 */

const PAGE_SIZE = 1000;

/**
 * @param {RemoteBucket} bucket
 * @param {api.ListOptions} options
 * @returns {Listing}
 */
export function keyListing({ name, path }, options) {
  checkOptions(options, ["prefix", "limit", "signal"]);
  const { prefix, limit, signal } = options;
  return { action: `list the keys of ${name}`, path: `${path}/keys`, params: { keys: true, prefix }, sizeParam: "limit", limit, signal };
}

/**
 * @param {RemoteBucket} bucket
 * @param {string} index
 * @param {api.Match} match
 * @param {api.QueryOptions} options
 * @returns {Listing}
 */
export function indexListing({ name, path }, index, match, options) {
  checkOptions(options, ["partial", "allowEmpty", "limit", "signal"]);
  checkName("index", index);
  const terms = typeof match === "object" ? [match.from, match.to] : [match];
  const segments = terms.map((term) => {
    if (typeof term !== "number" && typeof term !== "bigint") checkName("term", term);
    return escapeName(String(term));
  });
  return {
    action: `query the index ${index} of ${name}`,
    path: `${path}/index/${escapeName(index)}/${segments.join("/")}`,
    params: { partial: options.partial || undefined },
    sizeParam: "max_results",
    limit: options.limit,
    allowEmpty: options.allowEmpty,
    signal: options.signal,
  };
}

/**
 * Yields the items of all pages. Names and terms are still percent-encoded.
 * @template {Field} F
 * @param {Cluster} cluster
 * @param {Listing} listing
 * @param {F} field The field of a page that has the items.
 * @returns {AsyncGenerator<NonNullable<Page[F]>[number], void>}
 */
export async function* readPages(cluster, { action, path, params, sizeParam, limit = Infinity, allowEmpty, signal }, field) {
  checkNumber("limit", limit, 0);
  /** @type {Map<number, api.Gap>} */
  const gaps = new Map();
  /** @type {Params} */
  const pageParams = { ...params, encoding: "url", values: field === "objects" || undefined };
  /** @type {Codec<Call>} */
  const codec = {
    toRequest: () => ({ method: "GET", path, params: pageParams }),
    async readResults(exchange, _, results) {
      results.push(await readPage(exchange, field, !allowEmpty && !pageParams.continuation));
    },
  };
  for (let remaining = limit; remaining > 0; ) {
    pageParams[sizeParam] = Math.min(remaining, PAGE_SIZE);
    const { page = {}, warning } = await cluster.run(new Call(action), codec, signal);
    cluster.warn(warning);
    cluster.warn(page.warning);
    for (const gap of page.gaps ?? []) gaps.set(gap.partition, gap);
    for (const item of page[field] ?? []) {
      cluster.throwIfAborted(signal);
      yield item;
      remaining--;
    }
    if (!page.continuation) break;
    pageParams.continuation = page.continuation;
  }
  if (gaps.size > 0) {
    const sorted = [...gaps.values()].sort((a, b) => a.partition - b.partition);
    const message = `Could not ${action} in ${gaps.size} of its partitions, so results may be missing or outdated: ${sorted[0].reason}`;
    throw new PartialResultError(message, { gaps: sorted });
  }
}

/**
 * @param {Exchange} exchange
 * @param {Field} field
 * @param {boolean} indexMustExist
 * @returns {Promise<Result>}
 */
async function readPage(exchange, field, indexMustExist) {
  const head = await exchange.send();
  if (!isSuccess(head)) return head;
  /** @type {Page} */
  const page = await exchange.readJson();
  if (!Array.isArray(page[field])) throw new Error(`the response has no list of ${field}`);
  // A node only warns of an undeclared index.
  const warned = { ...head, code: exchange.header("x-cartwheel-error-code"), error: head.warning };
  if (indexMustExist && warned.code === "unknown_index") {
    const error = `${head.warning} If the name is correct and the index may be empty, pass allowEmpty: true.`;
    return { ...warned, status: 400, code: "unknown_index", error };
  }
  const failedRead = page.objects?.find((object) => !isSuccess(object));
  return { ...head, ...failedRead, page };
}
