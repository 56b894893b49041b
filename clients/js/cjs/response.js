// Code generated from src/response.js by "npm run generate". DO NOT EDIT.
"use strict";
const { fromByteString, parseJson } = require("./encoding.js");
const RIAK_COUNTER_TYPE = "application/riak_counter";
const META_PREFIX = "x-cartwheel-meta-";
const INDEX_PREFIX = "x-cartwheel-index-";
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
async function readKeyResponse(exchange, { form, operation }, transport) {
  const result = await exchange.send();
  if (form === "context") {
    await exchange.readBytes(); // The connection can then be reused.
    return result.context ? { status: 200, context: result.context } : result;
  }
  if (result.status !== 200) return result;
  if (form === "raw") return readRawValue(exchange, result, transport);
  if (operation.route !== "counters") return Object.assign(result, await exchange.readJson());
  const value = parseJson(decoder.decode(await exchange.readBytes()));
  return Object.assign(result, { type: "counter", content_type: RIAK_COUNTER_TYPE, value });
}
async function readRawValue(exchange, result, { decompresses }) {
  const encoding = exchange.header("etag")?.endsWith('.gzip"') ? undefined : exchange.header("content-encoding");
  const isFramed = exchange.header("content-length") || exchange.header("transfer-encoding");
  if ((encoding && decompresses) || !isFramed) return { status: 200, needsJson: true };
  result.content_type = exchange.header("content-type");
  result.content_encoding = encoding;
  readMetadata(exchange, result);
  result.bytes = await exchange.readBytes();
  result.needsJson = result.content_type?.startsWith("application/riak_"); // The body is the internal state of a data type.
  return result;
}
function readMetadata(exchange, result) {
  const textOf = (/** @type {string} */ name) => decoder.decode(fromByteString(exchange.header(name) ?? ""));
  for (const name of exchange.headerNames()) {
    if (name.startsWith(META_PREFIX)) result.meta = { ...result.meta, [name.slice(META_PREFIX.length)]: textOf(name) };
    else if (name.startsWith(INDEX_PREFIX)) result.indexes = { ...result.indexes, [name.slice(INDEX_PREFIX.length)]: [textOf(name)] };
    else if (name === "link") result.link = textOf(name).match(/<[^>]*>; riaktag="[^"]*"/g)?.join(", ");
  }
}
module.exports = { RIAK_COUNTER_TYPE, readKeyResponse };
