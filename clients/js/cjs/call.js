// Code generated from src/call.js by "npm run generate". DO NOT EDIT.
"use strict";
const { AuthError, ConditionError, RequestError, UnavailableError, UnknownOutcomeError } = require("./errors.js");
const RETRIABLE_STATUSES = [0, 408, 425, 429, 499, 502, 503, 504];
const TLS_ERROR_CODE = /CERT|^EPROTO$|^ERR_(TLS|SSL|OSSL)_|^UNABLE_TO_|^INVALID_(CA|PURPOSE)$/;
function isRetriable({ status }) {
  return RETRIABLE_STATUSES.includes(status);
}
function isNotReady(result) {
  return ["not_ready", "starting"].includes(result.code ?? "");
}
function isSuccess(result) {
  const { status, error, code, siblings } = result;
  if (status === 404) return error === undefined || code === "not_found";
  return (status >= 200 && status < 300) || siblings !== undefined;
}
function mayTakeEffect(result, resends) {
  if (result.neverSent) return false;
  if (resends && isRetriable(result)) return true;
  if (result.outcome) return result.outcome !== "not-applied";
  return result.status === 0 || (result.status >= 499 && !isNotReady(result));
}
class Call {
  result = { status: 0, neverSent: true };
  maybeApplied = false;
  context;
  constructor(action, { isWrite = false, requestId } = {}) {
    this.action = action;
    this.isWrite = isWrite;
    this.requestId = requestId;
  }
  record(result, resends) {
    if (this.isWrite && mayTakeEffect(result, resends)) this.maybeApplied = true;
    if (result.status !== 0 || this.result.status === 0) this.result = result;
  }
  restart() {
    this.result = { status: 0, neverSent: true };
  }
  get hasUnknownOutcome() {
    const { status, outcome } = this.result;
    const coversAllAttempts = status === 412 && outcome === "not-applied";
    return this.maybeApplied && !isSuccess(this.result) && !coversAllAttempts;
  }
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
function describeFailure({ endpoint, status, error }) {
  return status === 0 ? `The request to ${endpoint} failed: ${error}` : `${endpoint} returned ${status}: ${error}`;
}
function parseVersion(text) {
  return text === undefined ? undefined : BigInt(text);
}
module.exports = { isRetriable, isNotReady, isSuccess, Call, describeFailure, parseVersion };
