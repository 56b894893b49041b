// Builds the operations on keys, and converts them into requests and batch lines. This module does no I/O.

import { checkInteger, checkName, checkNumber } from "./arguments.js";
import { Call } from "./call.js";
import { builtInType, escapeName, formatJson, randomId, timedId, toBase64, toUtf8 } from "./encoding.js";
import { encodeValue } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { Operation, Params, ReadForm, Request, Route } from "./internal.js" */

const ID_LENGTH = 32;
// By default, nginx would repeat a PUT at another node, and hide that from the client.
const METHODS = { get: "GET", put: "POST", delete: "DELETE", update: "POST" };
const HEXADECIMAL_ID = /^[0-9a-f-]{32,36}$/i;
const META_NAME = /^[\w!#$%&'*+.^`|~-]+$/;

/**
 * @param {string} key
 * @param {Route} [route]
 * @returns {Operation}
 */
export function getOperation(key, route) {
  checkName("key", key);
  return { op: "get", key, route };
}

/**
 * @param {string} key
 * @param {unknown} value
 * @param {api.PutOptions} options
 * @returns {Operation}
 */
export function putOperation(key, value, options) {
  const operation = Object.assign(writeOperation("put", key, options), encodeValue(value, options.contentType));
  if (options.meta !== undefined) operation.meta = copyMeta(options.meta);
  if (options.ttl === "never") operation.expires = undefined;
  return operation;
}

/**
 * @param {string} key
 * @param {api.DeleteOptions} options
 */
export function deleteOperation(key, options) {
  if (options.context === "") throw new TypeError("The context of a delete must not be empty. Omit it to delete the current value.");
  return writeOperation("delete", key, options);
}

/**
 * @param {string} key
 * @param {unknown} update
 * @param {api.WriteOptions & api.Expiry} options
 * @param {Route} [route]
 * @returns {Operation}
 */
export function updateOperation(key, update, options, route) {
  return Object.assign(writeOperation("update", key, options), { update: structuredClone(update), route });
}

/**
 * @param {Operation["op"]} op
 * @param {string} key
 * @param {api.PutOptions} options
 * @returns {Operation}
 */
function writeOperation(op, key, options) {
  const { context, requestId, ifVersion, ifAbsent, ttl } = options;
  checkName("key", key);
  if (requestId !== undefined) checkName("request id", requestId);
  if (context !== undefined && typeof context !== "string") throw new TypeError('The option "context" must be a string.');
  // The version of a missing or ordinary key is undefined, which must not mean "no condition".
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

/**
 * Rejects what an HTTP header cannot carry unchanged.
 * @param {Record<string, string>} meta
 */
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

/** @param {number | Date | "never" | undefined} ttl */
function formatExpiry(ttl) {
  if (ttl === undefined || ttl === "never") return ttl;
  if (builtInType(ttl) === "Date") return new Date(ttl).toISOString();
  checkNumber("ttl", ttl, 1);
  return `+${Math.ceil(Number(ttl))}ms`;
}

/** @param {Operation} operation */
function isConditional({ if_match, if_none_match }) {
  return Boolean(if_match || if_none_match);
}

/**
 * Reports whether the node decides what a put or delete replaces, by reading the key.
 * @param {Operation} operation
 */
export function replacesCurrent(operation) {
  return ["put", "delete"].includes(operation.op) && operation.context === undefined && !isConditional(operation);
}

/**
 * Reports whether a put replaces nothing. Only Riak's paths offer that to a client that has no context.
 * @param {Operation} operation
 */
export function addsSibling(operation) {
  return operation.op === "put" && operation.context === "" && !isConditional(operation);
}

/**
 * Reports whether a write has the same effect whenever it is executed, and has no condition that a retry could fail.
 * @param {Operation} operation
 */
function isRepeatable(operation) {
  return operation.op === "put" && operation.context !== undefined && !isConditional(operation);
}

/**
 * Returns the quorum parameters that apply to the operations, because the server rejects the others.
 * @param {Operation[]} operations
 * @param {api.Quorums} quorums
 * @returns {Params}
 */
export function quorumParams(operations, { r, pr, w, pw, dw, sloppyQuorum, consistency }) {
  const writes = operations.some(({ op }) => op !== "get");
  const reads = operations.some(({ op, context }) => op !== "put" || context === undefined);
  return {
    r: reads ? r : undefined,
    pr: reads ? pr : undefined,
    w: writes ? w : undefined,
    pw: writes ? pw : undefined,
    dw: writes ? dw : undefined,
    sloppy_quorum: sloppyQuorum,
    // This value makes the server reject a condition that would not be atomic.
    consistency: operations.some(isConditional) ? "linearizable" : consistency,
  };
}

/**
 * Reports whether a node finds an earlier call with the write's request id only if it searches. That includes a put with a
 * context, because the earlier call may have had none.
 * @param {Operation} operation
 */
function needsSearch(operation) {
  return operation.op === "update" || (isRepeatable(operation) && HEXADECIMAL_ID.test(operation.request_id ?? ""));
}

/**
 * Returns the value of X-Cartwheel-Attempt. The number 1 promises that no node has seen the request ids, a higher number makes
 * the server look for an earlier attempt, and no number leaves the question open.
 * @param {KeyCall[]} calls
 * @param {number} attempt
 * @param {boolean} resends
 */
export function attemptNumber(calls, attempt, resends) {
  if (calls.some((call) => call.maybeApplied)) return attempt;
  const writes = calls.map((call) => call.operation).filter(({ op }) => op !== "get");
  const repeatable = writes.filter(({ hasNewId }) => !hasNewId);
  if (repeatable.some(needsSearch)) return 2;
  return resends || repeatable.length > 0 || writes.length === 0 ? undefined : 1;
}

/**
 * Gives an id to each write of one request that has none, just before the first attempt. A timed id needs the attempt number 1,
 * which a caller's id in the same request rules out, and so does a transport that resends requests.
 * @param {KeyCall[]} calls
 * @param {boolean} resends
 */
export function identifyWrites(calls, resends) {
  const hasCallersId = calls.some((call) => call.requestId !== undefined);
  const newId = resends || hasCallersId ? randomId : timedId;
  for (const call of calls) {
    if (call.operation.hasNewId) call.requestId = call.operation.request_id = newId();
  }
}

/** The call that runs one operation. */
export class KeyCall extends Call {
  /**
   * The session tokens to send, or undefined outside a session.
   * @type {string[] | undefined}
   */
  tokens;
  /** @type {ReadForm} */
  form = "json";
  #cachedFields = "";

  /**
   * @param {{type: string, name: string, path: string}} bucket
   * @param {Operation} operation
   */
  constructor(bucket, operation) {
    super(`${operation.op} ${bucket.name}/${operation.key}`, { isWrite: operation.op !== "get", requestId: operation.request_id });
    this.operation = operation;
    this.bucket = bucket;
    this.context = operation.context;
  }

  /** The name of the key in a session. */
  get keyPath() {
    return `${this.bucket.path}/keys/${escapeName(this.operation.key)}`;
  }

  get #session() {
    return this.tokens && (this.tokens.join(",") || "new");
  }

  /**
   * @param {Params} params
   * @param {number | undefined} attempt
   * @returns {Request}
   */
  toRequest(params, attempt) {
    const { operation, bucket, form } = this;
    const { op, key, request_id, route = "keys" } = operation;
    const isPlainId = request_id && /^[0-9a-f]{32}$/i.test(request_id);
    const [prefix, vendor] = addsSibling(operation) ? ["", "Riak"] : ["/v1", "Cartwheel"];
    /** @type {Params} */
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

  /** An upper bound for the bytes of the batch line, without its session tokens. */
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

  /** The start of the batch line. */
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
