// Code generated from src/operations.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkInteger, checkName, checkNumber } = require("./arguments.js");
const { Call } = require("./call.js");
const { builtInType, escapeName, formatJson, randomId, timedId, toBase64, toUtf8 } = require("./encoding.js");
const { encodeValue } = require("./values.js");
const ID_LENGTH = 32;
const METHODS = { get: "GET", put: "POST", delete: "DELETE", update: "POST" };
const HEXADECIMAL_ID = /^[0-9a-f-]{32,36}$/i;
const META_NAME = /^[\w!#$%&'*+.^`|~-]+$/;
function getOperation(key, route) {
  checkName("key", key);
  return { op: "get", key, route };
}
function putOperation(key, value, options) {
  const operation = Object.assign(writeOperation("put", key, options), encodeValue(value, options.contentType));
  if (options.meta !== undefined) operation.meta = copyMeta(options.meta);
  if (options.ttl === "never") operation.expires = undefined;
  return operation;
}
function deleteOperation(key, options) {
  if (options.context === "") throw new TypeError("The context of a delete must not be empty. Omit it to delete the current value.");
  return writeOperation("delete", key, options);
}
function updateOperation(key, update, options, route) {
  return Object.assign(writeOperation("update", key, options), { update: structuredClone(update), route });
}
function writeOperation(op, key, options) {
  const { context, requestId, ifVersion, ifAbsent, ttl } = options;
  checkName("key", key);
  if (requestId !== undefined) checkName("request id", requestId);
  if (context !== undefined && typeof context !== "string") throw new TypeError('The option "context" must be a string.');
  if ("ifVersion" in options) checkInteger('option "ifVersion"', ifVersion);
  return {
    op,
    key,
    context,
    request_id: requestId,
    hasNewId: requestId === undefined,
    if_match: ifVersion ? String(ifVersion) : undefined,
    if_none_match: ifAbsent || Number(ifVersion) === 0 ? "*" : undefined,
    expires: formatExpiry(ttl),
  };
}
function copyMeta(meta) {
  if (builtInType(meta) !== "Object") throw new TypeError('The option "meta" must be an object of strings.');
  const fields = Object.entries(meta).map(([name, value]) => {
    if (!META_NAME.test(name)) throw new TypeError(`"${name}" is not a valid name for metadata. Use letters, digits and dashes.`);
    const isValid = typeof value === "string" && value === value.trim() && !/[^\t -~\x80-\uffff]/.test(value);
    if (!isValid) throw new TypeError(`The metadata "${name}" must be a string without control characters or surrounding spaces.`);
    return [name.toLowerCase(), value];
  });
  const copy = Object.fromEntries(fields);
  if (Object.keys(copy).length < fields.length) throw new TypeError("The names of metadata must differ in more than their case.");
  return copy;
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
function replacesCurrent(operation) {
  return ["put", "delete"].includes(operation.op) && operation.context === undefined && !isConditional(operation);
}
function addsSibling(operation) {
  return operation.op === "put" && operation.context === "" && !isConditional(operation);
}
function isRepeatable(operation) {
  return operation.op === "put" && operation.context !== undefined && !isConditional(operation);
}
function quorumParams(operations, { r, pr, w, pw, dw, sloppyQuorum, consistency }) {
  const writes = operations.some(({ op }) => op !== "get");
  const reads = operations.some(({ op, context }) => op !== "put" || context === undefined);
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
function needsSearch(operation) {
  return operation.op === "update" || (isRepeatable(operation) && HEXADECIMAL_ID.test(operation.request_id ?? ""));
}
function attemptNumber(calls, attempt, resends) {
  if (calls.some((call) => call.maybeApplied)) return attempt;
  const writes = calls.map((call) => call.operation).filter(({ op }) => op !== "get");
  const repeatable = writes.filter(({ hasNewId }) => !hasNewId);
  if (repeatable.some(needsSearch)) return 2;
  return resends || repeatable.length > 0 || writes.length === 0 ? undefined : 1;
}
function identifyWrites(calls, resends) {
  const hasCallersId = calls.some((call) => call.requestId !== undefined);
  const newId = resends || hasCallersId ? randomId : timedId;
  for (const call of calls) {
    if (call.operation.hasNewId) call.requestId = call.operation.request_id = newId();
  }
}
class KeyCall extends Call {
  tokens;
  form = "json";
  #cachedFields = "";
  constructor(bucket, operation) {
    super(`${operation.op} ${bucket.name}/${operation.key}`, { isWrite: operation.op !== "get", requestId: operation.request_id });
    this.operation = operation;
    this.bucket = bucket;
    this.context = operation.context;
  }
  get keyPath() {
    return `${this.bucket.path}/keys/${escapeName(this.operation.key)}`;
  }
  get #session() {
    return this.tokens && (this.tokens.join(",") || "new");
  }
  toRequest(params, attempt) {
    const { operation, bucket, form } = this;
    const { op, key, request_id, route = "keys" } = operation;
    const isPlainId = request_id && /^[0-9a-f]{32}$/i.test(request_id);
    const [prefix, vendor] = addsSibling(operation) ? ["", "Riak"] : ["/v1", "Cartwheel"];
    const headers = {
      "X-Cartwheel-Request-Id": isPlainId ? request_id : undefined,
      "Idempotency-Key": isPlainId ? undefined : request_id,
      "X-Cartwheel-Attempt": attempt,
      "X-Cartwheel-Session": this.#session,
      "X-Cartwheel-Expires": operation.expires,
      "X-Cartwheel-Context": operation.context || undefined,
      "Content-Type": op === "update" ? "application/json" : operation.content_type,
      "Content-Encoding": operation.content_encoding,
      "If-Match": operation.if_match && `"${operation.if_match}"`,
      "If-None-Match": operation.if_none_match,
      Link: operation.link,
    };
    for (const [name, value] of Object.entries(operation.meta ?? {})) headers[`X-${vendor}-Meta-${name}`] = value;
    for (const [name, terms] of Object.entries(operation.indexes ?? {})) headers[`X-${vendor}-Index-${name}`] = terms.join(", ");
    const needsFormat = op === "get" && route === "keys" && form === "json";
    return {
      method: form === "context" ? "HEAD" : METHODS[op],
      path: `${prefix}${bucket.path}/${route}/${escapeName(key)}`,
      params: needsFormat ? { ...params, format: "json", inline_json: false } : params,
      headers,
      body: op === "update" ? toUtf8(formatJson(operation.update)) : operation.body,
      kind: `${op === "get" ? "read" : "write"} ${bucket.type}`,
      bucketPath: bucket.path,
      isPut: op === "put",
      isRepeatableWrite: attempt === 1 && isRepeatable(operation) && !Object.values(params).includes("local_quorum"),
    };
  }
  get lineSize() {
    const { body = [] } = this.operation;
    const idLength = this.requestId?.length ?? ID_LENGTH;
    return 3 * (this.#fields.length + idLength) + Math.ceil(body.length / 3) * 4 + ',"request_id":"","base64":""}\n'.length;
  }
  toLine() {
    const { body } = this.operation;
    const session = this.tokens ? `,"session":${JSON.stringify(this.#session)}` : "";
    const value = body ? `,"base64":"${toBase64(body)}"` : "";
    const id = this.isWrite ? `,"request_id":${JSON.stringify(this.requestId)}` : "";
    return `${this.#fields}${id}${session}${value}}\n`;
  }
  get #fields() {
    if (this.#cachedFields) return this.#cachedFields;
    const { op, key, context, if_match, if_none_match, expires, update } = this.operation;
    const { content_type, content_encoding, meta, indexes, link } = this.operation;
    const write = { op, key, context: context || undefined, if_match, if_none_match, expires };
    const fields = Object.assign(write, { content_type, content_encoding, meta, indexes, link, update });
    this.#cachedFields = (op === "update" ? formatJson(fields) : JSON.stringify(fields)).slice(0, -1);
    return this.#cachedFields;
  }
}
module.exports = { getOperation, putOperation, deleteOperation, updateOperation, replacesCurrent, addsSibling, quorumParams, attemptNumber, identifyWrites, KeyCall };
