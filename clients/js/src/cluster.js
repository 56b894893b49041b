import { checkNumber, checkOptions } from "./arguments.js";
import { isNotReady, isRetriable } from "./call.js";
import { CartwheelError, UnavailableError } from "./errors.js";
import { Exchange } from "./exchange.js";
import { Queue } from "./queue.js";
import { MAX_DELAY, backoff, sleep } from "./timing.js";

/** @import * as api from "./api.js" */
/** @import { Call } from "./call.js" */
/** @import { Request, Result, Transport } from "./internal.js" */
/** @typedef {{url: URL, avoidUntil: number}} Endpoint */

/**
 * Says how to send the calls that still need an attempt in one request, and how to read a result for each of them.
 * @template {Call} C
 * @typedef {object} Codec
 * @property {(calls: C[], attempt: number) => Request} toRequest
 * @property {(exchange: Exchange, calls: C[]) => AsyncIterable<Result>} readResults
 * @property {boolean} [isUrgent] The request does not wait behind other calls.
 */

const MIN_COOLDOWN = 5000;
// Further calls wait before their timeouts start. Otherwise, all calls of a large Promise.all would time out and retry together.
const MAX_CONCURRENT_CALLS = 128;

/** Sends requests to the endpoints in turn, and retries them at other endpoints. */
export class Cluster {
  /** @type {Endpoint[]} The least recently used endpoint comes first. */
  #endpoints;
  #onWarning;
  #queue = new Queue(MAX_CONCURRENT_CALLS);
  #closer = new AbortController();
  closed = this.#closer.signal;

  /**
   * @param {api.ClientOptions} options
   * @param {Transport} transport
   */
  constructor(options, transport) {
    checkOptions(options, ["endpoints", "token", "tls", "timeout", "retries", "onWarning"]);
    const { endpoints = "http://127.0.0.1:8098", token, tls, timeout = 10_000, retries = 3, onWarning } = options;
    checkNumber("timeout", timeout, 1, MAX_DELAY);
    checkNumber("retries", retries, 0);
    this.#endpoints = [endpoints].flat().map((text) => ({ url: parseEndpoint(text), avoidUntil: 0 }));
    if (this.#endpoints.length === 0) throw new TypeError('The option "endpoints" needs at least one URL.');
    if (tls) {
      checkOptions(tls, ["ca", "cert", "key"]);
      if (this.#endpoints.some(({ url }) => url.protocol !== "https:")) throw new TypeError('The option "tls" needs https endpoints.');
    }
    this.#onWarning = onWarning ?? ((/** @type {string} */ message) => console.warn(`cartwheel: ${message}`));
    this.transport = transport;
    this.token = token?.trim() || undefined;
    this.timeout = Math.ceil(timeout);
    this.retries = retries;
  }

  /**
   * The handler runs outside the call, so that its exception cannot make a stored write look like a failure.
   * @param {string | undefined} message
   */
  warn(message) {
    if (message) queueMicrotask(() => this.#onWarning(message));
  }

  close() {
    this.#closer.abort(new CartwheelError("The client has been closed."));
    this.transport.close?.();
  }

  /** @param {AbortSignal | undefined} signal */
  throwIfAborted(signal) {
    signal?.throwIfAborted();
    this.closed.throwIfAborted();
  }

  /**
   * Returns the next endpoint, preferably one that has not failed recently, and adds it to `tried`. Once all endpoints have
   * been tried, a new round starts.
   * @param {Set<Endpoint>} tried
   */
  pick(tried) {
    if (tried.size === this.#endpoints.length) tried.clear();
    const untried = this.#endpoints.filter((endpoint) => !tried.has(endpoint));
    const picked = untried.find(({ avoidUntil }) => avoidUntil <= performance.now()) ?? untried[0];
    if (picked.avoidUntil !== 0) this.avoid(picked); // Only this request tests whether the endpoint is back.
    this.#endpoints = [...this.#endpoints.filter((endpoint) => endpoint !== picked), picked];
    tried.add(picked);
    return picked;
  }

  /**
   * @param {Endpoint} endpoint
   * @param {number} [timeLost] An endpoint that hangs is expensive to test, so it is avoided for longer.
   */
  avoid(endpoint, timeLost = 0) {
    endpoint.avoidUntil = performance.now() + Math.max(MIN_COOLDOWN, 10 * timeLost);
  }

  /**
   * Runs one call, and returns its result or throws its error.
   * @template {Call} C
   * @param {C} call
   * @param {Codec<C>} codec
   * @param {AbortSignal | undefined} signal
   */
  async run(call, codec, signal) {
    await this.runAll([call], codec, signal);
    const error = call.toError();
    if (error instanceof UnavailableError) this.throwIfAborted(signal);
    if (error) throw error;
    return call.result;
  }

  /**
   * Makes attempts until each call has a final result, the retries are used up, or the signal is aborted.
   * @template {Call} C
   * @param {C[]} calls
   * @param {Codec<C>} codec
   * @param {AbortSignal | undefined} signal
   */
  runAll(calls, codec, signal) {
    const task = () => this.#attemptWithRetries(calls, codec, signal);
    return codec.isUrgent ? task() : this.#queue.run(task, signal);
  }

  /**
   * @template {Call} C
   * @param {C[]} calls
   * @param {Codec<C>} codec
   * @param {AbortSignal | undefined} signal
   */
  async #attemptWithRetries(calls, codec, signal) {
    /** @type {Set<Endpoint>} */
    const tried = new Set();
    let pending = calls;
    for (let attempt = 1; ; attempt++) {
      const request = { ...codec.toRequest(pending, attempt), signal };
      const results = await this.#attempt(this.pick(tried), request, pending, codec);
      pending.forEach((call, i) => call.record(results[i], this.transport.resends));
      pending = pending.filter((call) => isRetriable(call.result));
      if (pending.length === 0 || attempt > this.retries) return;

      const rateLimit = results.find(({ status }) => status === 429);
      if (rateLimit || tried.size === this.#endpoints.length) {
        const requestedDelay = rateLimit?.retryAfter ?? 0;
        if (requestedDelay > this.timeout) return;
        await sleep(requestedDelay + backoff(attempt), signal, this.closed);
      }
      if (signal?.aborted || this.closed.aborted) return;
    }
  }

  /**
   * Returns a result for each call. If the response breaks off, the remaining calls get that failure.
   * @template {Call} C
   * @param {Endpoint} endpoint
   * @param {Request} request
   * @param {C[]} calls
   * @param {Codec<C>} codec
   */
  async #attempt(endpoint, request, calls, codec) {
    const startedAt = performance.now();
    const wasAbortedBefore = request.signal?.aborted;
    const exchange = new Exchange(this, endpoint, request);
    /** @type {Result[]} */
    const results = [];
    try {
      for await (const result of codec.readResults(exchange, calls)) results.push(result);
      if (results.length < calls.length) throw new Error("the response ended before its last result");
      const [first] = results;
      if (isNotReady(first) || [502, 504].includes(first.status)) this.avoid(endpoint);
      else endpoint.avoidUntil = 0;
      return results;
    } catch (error) {
      const wasCanceled = request.signal?.aborted && request.signal.reason?.name !== "TimeoutError";
      if (!wasCanceled && !wasAbortedBefore) this.avoid(endpoint, performance.now() - startedAt);
      const failure = exchange.toFailure(error);
      return calls.map((_, i) => results[i] ?? failure);
    } finally {
      exchange.close();
    }
  }
}

/** @param {string} text */
function parseEndpoint(text) {
  if (!/^https?:\/\/[^@?#,]+$/.test(text)) {
    throw new TypeError("Each endpoint must be one URL such as http://127.0.0.1:8098, without a password or a query.");
  }
  return new URL(text);
}
