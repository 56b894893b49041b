// Code generated from src/response.js by "npm run generate". DO NOT EDIT.
"use strict";
async function readKeyResponse(exchange, form) {
  const result = await exchange.send();
  const { status } = result;
  if (form === "context" && status === 304) return Object.assign(result, { status: 200, error: undefined });
  if (form !== "raw") return status === 200 ? Object.assign(result, await exchange.readJson()) : result;
  if (status === 300 || status === 406) return { status: 200, needsJson: true };
  if (status !== 200) return result;
  if (exchange.header("content-encoding") && !exchange.header("etag")?.endsWith('.gzip"')) return { status, needsJson: true };
  if (!exchange.header("content-length") && !exchange.header("transfer-encoding")) return { status, needsJson: true };
  result.content_type = exchange.header("content-type");
  result.refresh_at = exchange.header("x-cartwheel-refresh-at");
  result.bytes = await exchange.readBytes();
  result.needsJson = result.content_type?.startsWith("application/riak_"); // The body is the internal state of a data type.
  return result;
}
module.exports = { readKeyResponse };
