// Code generated from src/operations.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkInteger, checkName, checkNumber } = require("./arguments.js");
const { Call } = require("./call.js");
const { builtInType, escapeName, formatJson, randomId, toByteString, toUtf8 } = require("./encoding.js");
const { RequestError } = require("./errors.js");
const { encodeValue } = require("./values.js");
const METHODS = { get: "GET", put: "PUT", delete: "DELETE", update: "POST" };
const CONTEXT_READS = [{}, { r: 1, pr: 0 }];
const MAX_SIBLING_RETRIES = 10;
function needsNewContext(error, retries) {
  const isSiblingLimit = error instanceof RequestError && error.code === "too_many_siblings";
  return isSiblingLimit && retries < MAX_SIBLING_RETRIES;
}
function getOperation(key) {
  checkName("key", key);
  return { op: "get", key };
}
function putOperation(key, value, options) {
  return { op: "put", ...writeFields(key, options), ...encodeValue(value, options.contentType) };
}
function deleteOperation(key, options) {
  return { op: "delete", ...writeFields(key, options) };
}
function updateOperation(key, update, options) {
  return { op: "update", ...writeFields(key, options), update: structuredClone(update), isTyped: true };
}
function writeFields(key, options) {
  const { context, requestId, ifVersion, ifAbsent, ttl } = options;
  checkName("key", key);
  if (requestId !== undefined) checkName("request id", requestId);
  if ("ifVersion" in options) checkInteger('option "ifVersion"', ifVersion);
  return {
    key,
    context,
    request_id: requestId ?? randomId(),
    hasNewId: requestId === undefined,
    if_match: ifVersion ? String(ifVersion) : undefined,
    if_none_match: ifAbsent || Number(ifVersion) === 0 ? "*" : undefined,
    expires: formatExpiry(ttl),
  };
}
function formatExpiry(ttl) {
  if (ttl === undefined || ttl === "never") return ttl;
  if (builtInType(ttl) === "Date") return new Date(ttl).toISOString();
  checkNumber("ttl", ttl, 1);
  return `+${Math.ceil(Number(ttl))}ms`;
}
function isConditional({ if_match, if_none_match }) {
  return Boolean(if_match || if_none_match);
}
function isRepeatable(operation) {
  return operation.op === "put" && !isConditional(operation);
}
function needsContext(operation) {
  return operation.context === undefined && !isConditional(operation);
}
function contextToOverwrite({ receipt, context }) {
  return receipt === undefined || receipt.includes("consistency=linearizable") ? "" : context;
}
function quorumParams(operations, { r, pr, w, pw, dw, sloppyQuorum, consistency }) {
  const writes = operations.some(({ op }) => op !== "get");
  const reads = operations.some(({ op }) => op !== "put");
  return {
    r: reads ? r : undefined,
    pr: reads ? pr : undefined,
    w: writes ? w : undefined,
    pw: writes ? pw : undefined,
    dw: writes ? dw : undefined,
    sloppy_quorum: sloppyQuorum,
    consistency: operations.some(isConditional) ? "linearizable" : consistency,
  };
}
function attemptNumber(calls, attempt, resends) {
  if (calls.some((call) => call.maybeApplied)) return attempt;
  const writes = calls.map((call) => call.operation).filter(({ op }) => op !== "get");
  const repeatable = writes.filter(({ hasNewId }) => !hasNewId);
  if (repeatable.some(({ op }) => op === "update")) return 2;
  return resends || repeatable.length > 0 || writes.length === 0 ? undefined : 1;
}
class KeyCall extends Call {
  tokens;
  form = "json";
  constructor(bucket, operation) {
    super(`${operation.op} ${bucket.name}/${operation.key}`, operation.request_id);
    this.operation = operation;
    this.bucket = bucket;
    this.keyPath = `${bucket.path}/keys/${escapeName(operation.key)}`;
    this.path = operation.isTyped ? `${bucket.path}/datatypes/${escapeName(operation.key)}` : this.keyPath;
  }
  get context() {
    return this.operation.context ?? "";
  }
  get #session() {
    return this.tokens && (this.tokens.join(",") || "new");
  }
  toRequest(params, attempt) {
    const { operation } = this;
    const { op, request_id } = operation;
    const isPlainId = request_id && /^[0-9a-f]{32}$/i.test(request_id);
    const headers = {
      "X-Cartwheel-Request-Id": isPlainId ? request_id : undefined,
      "Idempotency-Key": isPlainId ? undefined : request_id,
      "X-Cartwheel-Attempt": attempt,
      "X-Cartwheel-Session": this.#session,
      "X-Cartwheel-Expires": operation.expires,
      "X-Riak-Vclock": operation.context || undefined,
      "Content-Type": op === "update" ? "application/json" : operation.content_type,
      "If-Match": operation.if_match && `"${operation.if_match}"`,
      "If-None-Match": this.form === "context" ? "*" : operation.if_none_match,
    };
    return {
      method: METHODS[op],
      path: this.path,
      params: op === "get" && !operation.isTyped && this.form !== "raw" ? { ...params, format: "json" } : params,
      headers,
      body: op === "update" ? toUtf8(formatJson(operation.update)) : operation.body,
      kind: `${op === "get" ? "read" : "write"} ${this.bucket.type}`,
      bucketPath: this.bucket.path,
      isRepeatableWrite: attempt === 1 && isRepeatable(operation) && !Object.values(params).includes("local_quorum"),
    };
  }
  toLine() {
    const { body, ...fields } = this.operation;
    if (!fields.context) delete fields.context;
    delete fields.hasNewId;
    delete fields.isTyped;
    return `${formatJson({ ...fields, base64: body && btoa(toByteString(body)), session: this.#session })}\n`;
  }
}
module.exports = { CONTEXT_READS, needsNewContext, getOperation, putOperation, deleteOperation, updateOperation, needsContext, contextToOverwrite, quorumParams, attemptNumber, KeyCall };
