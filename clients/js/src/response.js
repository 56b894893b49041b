// Reads the response to a request about one key.

import { fromByteString, parseJson } from "./encoding.js";

/** @import { Exchange } from "./exchange.js" */
/** @import { Result, Transport } from "./internal.js" */
/** @import { KeyCall } from "./operations.js" */

export const RIAK_COUNTER_TYPE = "application/riak_counter";
const META_PREFIX = "x-cartwheel-meta-";
const INDEX_PREFIX = "x-cartwheel-index-";

// Like the node's JSON, this decoder turns invalid UTF-8 into U+FFFD.
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * @param {Exchange} exchange
 * @param {KeyCall} call
 * @param {Transport} transport
 * @returns {Promise<Result>}
 */
export async function readKeyResponse(exchange, { form, operation }, transport) {
  const result = await exchange.send();
  if (form === "context") {
    await exchange.readBytes(); // The connection can then be reused.
    // A missing key and siblings have a context too, but the response to HEAD lacks the code that tells them from errors.
    return result.context ? { status: 200, context: result.context } : result;
  }

  if (result.status !== 200) return result;
  if (form === "raw") return readRawValue(exchange, result, transport);
  if (operation.route !== "counters") return Object.assign(result, await exchange.readJson());

  const value = parseJson(decoder.decode(await exchange.readBytes()));
  return Object.assign(result, { type: "counter", content_type: RIAK_COUNTER_TYPE, value });
}

/**
 * @param {Exchange} exchange
 * @param {Result} result
 * @param {Transport} transport
 * @returns {Promise<Result>}
 */
async function readRawValue(exchange, result, { decompresses }) {
  // A browser would decompress a value that was stored compressed. The ETag shows whether only the response is compressed.
  const encoding = exchange.header("etag")?.endsWith('.gzip"') ? undefined : exchange.header("content-encoding");
  // A body that ends with its connection may have been cut off, which only JSON would reveal.
  const isFramed = exchange.header("content-length") || exchange.header("transfer-encoding");
  if ((encoding && decompresses) || !isFramed) return { status: 200, needsJson: true };

  result.content_type = exchange.header("content-type");
  result.content_encoding = encoding;
  readMetadata(exchange, result);
  result.bytes = await exchange.readBytes();
  result.needsJson = result.content_type?.startsWith("application/riak_"); // The body is the internal state of a data type.
  return result;
}

/**
 * Copies the metadata, the index terms and the links from the headers into the result.
 * @param {Exchange} exchange
 * @param {Result} result
 */
function readMetadata(exchange, result) {
  const textOf = (/** @type {string} */ name) => decoder.decode(fromByteString(exchange.header(name) ?? ""));
  for (const name of exchange.headerNames()) {
    if (name.startsWith(META_PREFIX)) result.meta = { ...result.meta, [name.slice(META_PREFIX.length)]: textOf(name) };
    else if (name.startsWith(INDEX_PREFIX)) result.indexes = { ...result.indexes, [name.slice(INDEX_PREFIX.length)]: [textOf(name)] };
    else if (name === "link") result.link = textOf(name).match(/<[^>]*>; riaktag="[^"]*"/g)?.join(", ");
  }
}
