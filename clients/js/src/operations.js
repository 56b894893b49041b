// Builds the operations on keys, and converts them into requests and batch lines. This module does no I/O.

import { checkInteger, checkName, checkNumber } from "./arguments.js";
import { Call } from "./call.js";
import { builtInType, escapeName, formatJson, randomId, toByteString, toUtf8 } from "./encoding.js";
import { RequestError } from "./errors.js";
import { encodeValue } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { Operation, Params, ReadForm, Request, Result } from "./internal.js" */

const METHODS = { get: "GET", put: "PUT", delete: "DELETE", update: "POST" };

// Only the write quorum decides whether a put succeeds. If its read of the context returns 503, the put tries the next of these
// options, and finally writes without a context. The values that it has not seen become siblings.
export const CONTEXT_READS = [{}, { r: 1, pr: 0 }];

const MAX_SIBLING_RETRIES = 10;

/**
 * Reports whether a put that has read its own context should read it again, because concurrent writes have reached the key's
 * limit of siblings. A RequestError proves that no attempt was applied.
 * @param {unknown} error
 * @param {number} retries The number of earlier retries.
 */
export function needsNewContext(error, retries) {
  const isSiblingLimit = error instanceof RequestError && error.code === "too_many_siblings";
  return isSiblingLimit && retries < MAX_SIBLING_RETRIES;
}

/**
 * @param {string} key
 * @returns {Operation}
 */
export function getOperation(key) {
  checkName("key", key);
  return { op: "get", key };
}

/**
 * @param {string} key
 * @param {unknown} value
 * @param {api.PutOptions} options
 * @returns {Operation}
 */
export function putOperation(key, value, options) {
  return { op: "put", ...writeFields(key, options), ...encodeValue(value, options.contentType) };
}

/**
 * @param {string} key
 * @param {api.DeleteOptions} options
 * @returns {Operation}
 */
export function deleteOperation(key, options) {
  return { op: "delete", ...writeFields(key, options) };
}

/**
 * @param {string} key
 * @param {unknown} update
 * @param {api.WriteOptions & api.Expiry} options
 * @returns {Operation}
 */
export function updateOperation(key, update, options) {
  return { op: "update", ...writeFields(key, options), update: structuredClone(update), isTyped: true };
}

/**
 * @param {string} key
 * @param {api.PutOptions} options
 */
function writeFields(key, options) {
  const { context, requestId, ifVersion, ifAbsent, ttl } = options;
  checkName("key", key);
  if (requestId !== undefined) checkName("request id", requestId);
  // The version of a missing or ordinary key is undefined, which must not mean "no condition".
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
 * Reports whether a write has the same effect whenever it is executed, and has no condition that a retry could fail.
 * @param {Operation} operation
 */
function isRepeatable(operation) {
  return operation.op === "put" && !isConditional(operation);
}

/** @param {Operation} operation */
export function needsContext(operation) {
  return operation.context === undefined && !isConditional(operation);
}

/**
 * Returns the context with which an unconditional write replaces the values of a read.
 * @param {Result} read
 */
export function contextToOverwrite({ receipt, context }) {
  // A linearizable key would treat the context as a condition. Its read has no receipt until its type is created.
  return receipt === undefined || receipt.includes("consistency=linearizable") ? "" : context;
}

/**
 * Returns the quorum parameters that apply to the operations, because the server warns about the others.
 * @param {Operation[]} operations
 * @param {api.Quorums} quorums
 * @returns {Params}
 */
export function quorumParams(operations, { r, pr, w, pw, dw, sloppyQuorum, consistency }) {
  const writes = operations.some(({ op }) => op !== "get");
  const reads = operations.some(({ op }) => op !== "put");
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
  if (repeatable.some(({ op }) => op === "update")) return 2;
  return resends || repeatable.length > 0 || writes.length === 0 ? undefined : 1;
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

  /**
   * @param {{type: string, name: string, path: string}} bucket
   * @param {Operation} operation
   */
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

  /**
   * @param {Params} params
   * @param {number | undefined} attempt
   * @returns {Request}
   */
  toRequest(params, attempt) {
    const { operation } = this;
    const { op, request_id } = operation;
    const isPlainId = request_id && /^[0-9a-f]{32}$/i.test(request_id);
    /** @type {Params} */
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
