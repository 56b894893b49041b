// Code generated from src/timing.js by "npm run generate". DO NOT EDIT.
"use strict";
const MAX_DELAY = 24 * 3600_000;
const followersBySignal = new WeakMap();
function followersOf(signal) {
  const followers = followersBySignal.get(signal) ?? new Set();
  if (!followersBySignal.has(signal)) {
    followersBySignal.set(signal, followers);
    signal.addEventListener("abort", () => followers.forEach((follower) => follower.abort(signal.reason)));
  }
  return followers;
}
class Scope {
  isAborted = false;
  reason;
  onAbort;
  #controller;
  #parents;
  constructor(...parents) {
    this.#parents = parents.filter((parent) => parent !== undefined);
    for (const parent of this.#parents) {
      if (parent.aborted) this.abort(parent.reason);
      else followersOf(parent).add(this);
    }
  }
  get signal() {
    this.#controller ??= new AbortController();
    if (this.isAborted) this.#controller.abort(this.reason);
    return this.#controller.signal;
  }
  abort(reason) {
    if (this.isAborted) return;
    this.isAborted = true;
    this.reason = reason;
    this.#controller?.abort(reason);
    this.onAbort?.();
  }
  throwIfAborted() {
    if (this.isAborted) throw this.reason;
  }
  async limit(timeout, work) {
    const timer = this.abortAfter(timeout);
    try {
      return await work;
    } finally {
      clearTimeout(timer);
    }
  }
  abortAfter(timeout) {
    return setTimeout(() => this.abort(new DOMException(`no response within ${timeout} ms`, "TimeoutError")), timeout);
  }
  detach() {
    for (const parent of this.#parents) followersOf(parent).delete(this);
  }
}
function withTimeout(timeout, parent, work) {
  const scope = new Scope(parent);
  return scope.limit(timeout, work(scope.signal)).finally(() => scope.detach());
}
async function sleep(delay, ...signals) {
  const scope = new Scope(...signals);
  if (!scope.isAborted) {
    const timer = setTimeout(() => scope.abort(), Math.max(delay, 0));
    await new Promise((resolve) => {
      scope.onAbort = () => resolve(undefined);
    });
    clearTimeout(timer);
  }
  scope.detach();
}
function setBackgroundTimeout(action, delay) {
  const timer = setTimeout(action, delay);
  timer.unref?.();
  return timer;
}
function backoff(round) {
  const longest = Math.min(50 * 2 ** round, 1000);
  return (longest * (1 + Math.random())) / 2;
}
module.exports = { MAX_DELAY, Scope, withTimeout, sleep, setBackgroundTimeout, backoff };
