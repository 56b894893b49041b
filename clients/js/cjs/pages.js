// Code generated from src/pages.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkName, checkNumber, checkOptions } = require("./arguments.js");
const { Call, isSuccess } = require("./call.js");
const { escapeName } = require("./encoding.js");
const { PartialResultError } = require("./errors.js");
const PAGE_SIZE = 1000;
function keyListing({ name, path }, options) {
  checkOptions(options, ["prefix", "limit", "signal"]);
  const { prefix, limit, signal } = options;
  return { action: `list the keys of ${name}`, path: `${path}/keys`, params: { keys: true, prefix }, sizeParam: "limit", limit, signal };
}
function indexListing({ name, path }, index, match, options) {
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
async function* readPages(cluster, { action, path, params, sizeParam, limit = Infinity, allowEmpty, signal }, field) {
  checkNumber("limit", limit, 0);
  const gaps = new Map();
  const pageParams = { ...params, encoding: "url", values: field === "objects" || undefined };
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
async function readPage(exchange, field, indexMustExist) {
  const head = await exchange.send();
  if (!isSuccess(head)) return head;
  const page = await exchange.readJson();
  if (!Array.isArray(page[field])) throw new Error(`the response has no list of ${field}`);
  const warned = { ...head, code: exchange.header("x-cartwheel-error-code"), error: head.warning };
  if (indexMustExist && warned.code === "unknown_index") {
    const error = `${head.warning} If the name is correct and the index may be empty, pass allowEmpty: true.`;
    return { ...warned, status: 400, code: "unknown_index", error };
  }
  const failedRead = page.objects?.find((object) => !isSuccess(object));
  return { ...head, ...failedRead, page };
}
module.exports = { keyListing, indexListing, readPages };
