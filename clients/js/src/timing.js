// Delays and cancellation.

/** The longest timeout or lease. Much longer delays overflow setTimeout. */
export const MAX_DELAY = 24 * 3600_000;

/**
 * Each signal gets only one listener, because Node.js warns about a leak when many concurrent calls listen to one signal.
 * @type {WeakMap<AbortSignal, Set<Scope>>}
 */
const followersBySignal = new WeakMap();

/** @param {AbortSignal} signal */
function followersOf(signal) {
  const followers = followersBySignal.get(signal) ?? new Set();
  if (!followersBySignal.has(signal)) {
    followersBySignal.set(signal, followers);
    signal.addEventListener("abort", () => followers.forEach((follower) => follower.abort(signal.reason)));
  }
  return followers;
}

/**
 * Works like an AbortController that also aborts when one of its parents does, until it is detached. An AbortSignal is too
 * expensive for every request in Node.js, so the scope creates its signal on demand.
 */
export class Scope {
  isAborted = false;
  /** @type {any} */
  reason;
  /** @type {(() => void) | undefined} */
  onAbort;
  /** @type {AbortController | undefined} */
  #controller;
  #parents;

  /** @param {...(AbortSignal | undefined)} parents */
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

  /** @param {unknown} [reason] */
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

  /**
   * Awaits work that observes the scope, and aborts the scope if the work takes too long.
   * @template T
   * @param {number} timeout
   * @param {Promise<T>} work
   */
  async limit(timeout, work) {
    const timer = this.abortAfter(timeout);
    try {
      return await work;
    } finally {
      clearTimeout(timer);
    }
  }

  /** @param {number} timeout The caller must clear the returned timer. */
  abortAfter(timeout) {
    return setTimeout(() => this.abort(new DOMException(`no response within ${timeout} ms`, "TimeoutError")), timeout);
  }

  detach() {
    for (const parent of this.#parents) followersOf(parent).delete(this);
  }
}

/**
 * @template T
 * @param {number} timeout
 * @param {AbortSignal | undefined} parent
 * @param {(signal: AbortSignal) => Promise<T>} work
 */
export function withTimeout(timeout, parent, work) {
  const scope = new Scope(parent);
  return scope.limit(timeout, work(scope.signal)).finally(() => scope.detach());
}

/**
 * Waits for the delay, or until a signal is aborted. It never throws.
 * @param {number} delay
 * @param {...(AbortSignal | undefined)} signals
 */
export async function sleep(delay, ...signals) {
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

/**
 * Like setTimeout, but the timer does not keep a Node.js process alive.
 * @param {() => void} action
 * @param {number} delay
 */
export function setBackgroundTimeout(action, delay) {
  const timer = setTimeout(action, delay);
  timer.unref?.();
  return timer;
}

/**
 * Returns a delay of up to one second. Half of it is random, so that clients that failed together do not retry together.
 * @param {number} round The number of earlier delays.
 */
export function backoff(round) {
  const longest = Math.min(50 * 2 ** round, 1000);
  return (longest * (1 + Math.random())) / 2;
}
