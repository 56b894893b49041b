// Code generated from src/call.js by "npm run generate". DO NOT EDIT.
"use strict";
const { AuthError, ConditionError, RequestError, UnavailableError, UnknownOutcomeError } = require("./errors.js");
const RETRIABLE_STATUSES = [0, 408, 425, 429, 499, 502, 503, 504];
const TLS_ERROR_CODE = /CERT|^EPROTO$|^ERR_(TLS|SSL|OSSL)_|^UNABLE_TO_|^INVALID_(CA|PURPOSE)$/;
function isRetriable({ status }) {
  return RETRIABLE_STATUSES.includes(status);
}
function resolveCode({ status, code, error = "" }) {
  if (code) return code;
  if (status === 200 && error.includes("header of that name. Did you mean")) return "unknown_index";
  if (status === 404 && /^not ?found$/m.test(error)) return "not_found";
  if (status === 404 && error.startsWith("there is no such resource")) return "unknown_route";
  if (status === 409 && error.includes("has too many siblings")) return "too_many_siblings";
  return status === 503 && error.startsWith("this node is not ready") ? "not_ready" : undefined;
}
function isNotReady(result) {
  return ["not_ready", "starting"].includes(resolveCode(result) ?? "");
}
function isSuccess(result) {
  const { status, error } = result;
  if (status === 404) return error === undefined || resolveCode(result) === "not_found";
  return status >= 200 && status <= 300;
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
  constructor(action, requestId) {
    this.action = action;
    this.requestId = requestId;
  }
  get context() {
    return "";
  }
  record(result, resends) {
    if (this.requestId && mayTakeEffect(result, resends)) this.maybeApplied = true;
    const hasMissedQuorum = !this.requestId && this.result.code === "quorum_not_reached";
    if (hasMissedQuorum && (isNotReady(result) || [502, 504].includes(result.status))) return;
    if (result.status !== 0 || this.result.status === 0) this.result = result;
  }
  restart() {
    this.result = { status: 0, neverSent: true };
  }
  toError() {
    if (isSuccess(this.result)) return undefined;
    const { status, outcome, version, cause } = this.result;
    const details = { status: status || undefined, code: resolveCode(this.result), cause };
    const reason = describeFailure(this.result);
    const coversAllAttempts = status === 412 && outcome === "not-applied";
    if (this.maybeApplied && !coversAllAttempts) {
      const isForgotten = status === 409 && outcome === "unknown";
      const requestId = isForgotten ? undefined : this.requestId;
      const advice = isForgotten ? "Read the key and decide." : `Repeat the call with the requestId "${requestId}" and this error's context.`;
      const message = `The request to ${this.action} may or may not have been applied. ${advice} ${reason}`;
      return new UnknownOutcomeError(message, { ...details, requestId, context: this.context });
    }
    const failure = `Could not ${this.action}.`;
    if (isRetriable(this.result) || status >= 500) {
      const advice = TLS_ERROR_CODE.test(Object(cause).code)
        ? 'Nothing was changed. Check the option "tls", the certificate of the node, and that the node serves https.'
        : "Nothing was changed, so you can try again.";
      const error = new UnavailableError(`${failure} ${advice} ${reason}`, details);
      return Object.defineProperty(error, "outcome", { value: outcome }); // See allowsWeakerRead.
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
module.exports = { isRetriable, resolveCode, isNotReady, isSuccess, Call, describeFailure, parseVersion };
