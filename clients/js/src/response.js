// Reads the response to a request about one key.

/** @import { Exchange } from "./exchange.js" */
/** @import { ReadForm, Result } from "./internal.js" */

/**
 * @param {Exchange} exchange
 * @param {ReadForm} form
 * @returns {Promise<Result>}
 */
export async function readKeyResponse(exchange, form) {
  const result = await exchange.send();
  const { status } = result;
  if (form === "context" && status === 304) return Object.assign(result, { status: 200, error: undefined });
  if (form !== "raw") return status === 200 ? Object.assign(result, await exchange.readJson()) : result;
  if (status === 300 || status === 406) return { status: 200, needsJson: true };
  if (status !== 200) return result;

  // A browser would decompress a value that was stored compressed. The ETag shows whether only the response is compressed.
  if (exchange.header("content-encoding") && !exchange.header("etag")?.endsWith('.gzip"')) return { status, needsJson: true };
  // A body that ends with its connection may have been cut off, which only JSON would reveal.
  if (!exchange.header("content-length") && !exchange.header("transfer-encoding")) return { status, needsJson: true };
  result.content_type = exchange.header("content-type");
  result.refresh_at = exchange.header("x-cartwheel-refresh-at");
  result.bytes = await exchange.readBytes();
  result.needsJson = result.content_type?.startsWith("application/riak_"); // The body is the internal state of a data type.
  return result;
}
