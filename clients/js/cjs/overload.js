// Code generated from src/overload.js by "npm run generate". DO NOT EDIT.
"use strict";
const MIN_RETRY_AFTER = 1000; // This also stands in for the Retry-After that a line of a batch lacks.
const PAUSE_PER_REFUSAL = 50;
const PAUSES_PER_TIMEOUT = 4;
function isOverloaded({ status, code }) {
  return status === 503 && code === "overloaded";
}
class Refusals {
  count = 0;
  #retryAfter = 0;
  add(endpoint, { retryAfter = 0 }, now) {
    this.count++;
    this.#retryAfter = Math.max(retryAfter, MIN_RETRY_AFTER);
    endpoint.busyUntil = now + this.#retryAfter;
  }
  pause(isBusy, timeout, random) {
    if (this.count === 0) return 0;
    const pause = isBusy ? this.#retryAfter : (this.count - 1) * PAUSE_PER_REFUSAL;
    return Math.min(pause, this.#retryAfter, timeout / PAUSES_PER_TIMEOUT) * (1 + random / 2);
  }
}
module.exports = { isOverloaded, Refusals };
