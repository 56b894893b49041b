// The rules that decide whether to retry a request, and what its attempts prove. This module does no I/O.

import { AuthError, ConditionError, RequestError, UnavailableError, UnknownOutcomeError } from "./errors.js";

/** @import { Result } from "./internal.js" */

const RETRIABLE_STATUSES = [0, 408, 425, 429, 499, 502, 503, 504];
const TLS_ERROR_CODE = /CERT|^EPROTO$|^ERR_(TLS|SSL|OSSL)_|^UNABLE_TO_|^INVALID_(CA|PURPOSE)$/;

/** @param {Result} result */
export function isRetriable({ status }) {
  return RETRIABLE_STATUSES.includes(status);
}

/**
 * Reports whether the node is starting or has not joined, in which case it has contacted no replica.
 * @param {Result} result
 */
export function isNotReady(result) {
  return ["not_ready", "starting"].includes(result.code ?? "");
}

/**
 * A missing key and a read of siblings are successes, but a missing bucket type or route is not.
 * @param {Result} result
 */
export function isSuccess(result) {
  const { status, error, code, siblings } = result;
  if (status === 404) return error === undefined || code === "not_found";
  return (status >= 200 && status < 300) || siblings !== undefined;
}

/**
 * Reports whether a failed attempt of a write may take effect nevertheless.
 * @param {Result} result
 * @param {boolean} resends The result may be that of a hidden second request, which proves nothing about the first.
 */
function mayTakeEffect(result, resends) {
  if (result.neverSent) return false;
  if (resends && isRetriable(result)) return true;
  if (result.outcome) return result.outcome !== "not-applied";
  return result.status === 0 || (result.status >= 499 && !isNotReady(result));
}

/** What the attempts of one read or write have shown so far. */
export class Call {
  /** @type {Result} */
  result = { status: 0, neverSent: true };
  maybeApplied = false;
  /** @type {string | undefined} The context with which a repeat of the call spares later writes. */
  context;

  /**
   * @param {string} action Describes the call in error messages, as in "put carts/anna".
   * @param {{isWrite?: boolean, requestId?: string}} [write] Every write of a key has an id. Other writes can be repeated without one.
   */
  constructor(action, { isWrite = false, requestId } = {}) {
    this.action = action;
    this.isWrite = isWrite;
    this.requestId = requestId;
  }

  /**
   * @param {Result} result
   * @param {boolean} resends
   */
  record(result, resends) {
    if (this.isWrite && mayTakeEffect(result, resends)) this.maybeApplied = true;

    // Any response says more than a broken connection.
    if (result.status !== 0 || this.result.status === 0) this.result = result;
  }

  /** Forgets a final result, so that the call can be sent again in another form. */
  restart() {
    this.result = { status: 0, neverSent: true };
  }

  get hasUnknownOutcome() {
    const { status, outcome } = this.result;
    // A linearizable key looks for earlier attempts before it rejects a condition. Other rejections cover only one attempt.
    const coversAllAttempts = status === 412 && outcome === "not-applied";
    return this.maybeApplied && !isSuccess(this.result) && !coversAllAttempts;
  }

  /** Returns the error of the call, or undefined if the call has succeeded. */
  toError() {
    if (isSuccess(this.result)) return undefined;
    const { status, version, code, cause } = this.result;
    const details = { httpStatus: status || undefined, code, cause };
    const reason = describeFailure(this.result);
    if (this.hasUnknownOutcome) {
      const isForgotten = status === 409 && this.result.outcome === "unknown";
      const requestId = isForgotten ? undefined : this.requestId;
      const repeat = requestId ? `Repeat the call with the requestId "${requestId}" and this error's context.` : "Repeat the call.";
      const message = `The request to ${this.action} may or may not have been applied. ${isForgotten ? "Read the key and decide." : repeat} ${reason}`;
      return new UnknownOutcomeError(message, { ...details, requestId, context: this.context });
    }

    const failure = `Could not ${this.action}.`;
    if (isRetriable(this.result) || status >= 500) {
      const advice = TLS_ERROR_CODE.test(Object(cause).code)
        ? 'Nothing was changed. Check the option "tls", the certificate of the node, and that the node serves https.'
        : "Nothing was changed, so you can try again.";
      return new UnavailableError(`${failure} ${advice} ${reason}`, details);
    }
    if ([412, 428].includes(status)) return new ConditionError(`${failure} ${reason}`, { ...details, version: parseVersion(version) });
    if ([401, 403, 426].includes(status)) return new AuthError(`${failure} ${reason}`, details);
    return new RequestError(`${failure} ${reason}`, details);
  }
}

/** @param {Result} result */
export function describeFailure({ endpoint, status, error }) {
  return status === 0 ? `The request to ${endpoint} failed: ${error}` : `${endpoint} returned ${status}: ${error}`;
}

/** @param {string | undefined} text */
export function parseVersion(text) {
  return text === undefined ? undefined : BigInt(text);
}
