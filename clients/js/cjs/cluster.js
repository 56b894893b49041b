// Code generated from src/cluster.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkNumber, checkOptions } = require("./arguments.js");
const { Attempt } = require("./attempt.js");
const { isRetriable, isSuccess } = require("./call.js");
const { CartwheelError, UnavailableError } = require("./errors.js");
const { Exchange } = require("./exchange.js");
const { Health } = require("./health.js");
const { Refusals, isOverloaded } = require("./overload.js");
const { isAddressTimeout, sendProbe } = require("./probe.js");
const { Queue } = require("./queue.js");
const { MAX_DELAY, backoff, sleep } = require("./timing.js");
const MAX_CONCURRENT_CALLS = 128;
const URGENT_TIMEOUT = 400;
const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1\])$/;
class Cluster {
  #onWarning;
  #queue = new Queue(MAX_CONCURRENT_CALLS);
  #closer = new AbortController();
  closed = this.#closer.signal;
  consistentTypes = new Map([["default", false]]);
  constructor(options, transport) {
    checkOptions(options, ["endpoints", "token", "allowInsecureToken", "tls", "timeout", "retries", "onWarning"]);
    const { endpoints = "http://127.0.0.1:8098", token, tls, timeout = 10_000, retries = 3, onWarning } = options;
    checkNumber("timeout", timeout, 1, MAX_DELAY);
    checkNumber("retries", retries, 0);
    const urls = [endpoints].flat().map(parseEndpoint);
    if (urls.length === 0) throw new TypeError('The option "endpoints" needs at least one URL.');
    if (tls) {
      checkOptions(tls, ["ca", "cert", "key"]);
      if (urls.some((url) => url.protocol !== "https:")) throw new TypeError('The option "tls" needs https endpoints.');
    }
    this.#onWarning = onWarning ?? ((/** @type {string} */ message) => console.warn(`cartwheel: ${message}`));
    this.health = new Health(urls, (url) => sendProbe(this, url));
    this.transport = transport;
    this.token = token?.trim() || undefined;
    this.timeout = Math.ceil(timeout);
    this.hasDefaultTimeout = options.timeout === undefined;
    this.retries = retries;
    const exposed = this.token && urls.find(({ protocol, hostname }) => protocol === "http:" && !LOOPBACK.test(hostname));
    if (exposed && options.allowInsecureToken !== true) {
      throw new TypeError(
        `The token would be sent to ${exposed.origin} without encryption. ` +
          "Use https endpoints, or pass allowInsecureToken: true if the network itself is encrypted.",
      );
    }
  }
  warn(message) {
    if (message) queueMicrotask(() => this.#onWarning(message));
  }
  close() {
    this.#closer.abort(new CartwheelError("The client has been closed."));
    this.transport.close?.();
  }
  throwIfAborted(signal) {
    signal?.throwIfAborted();
    this.closed.throwIfAborted();
  }
  async run(call, codec, signal) {
    await this.runAll([call], codec, signal);
    return this.resultOf(call, signal);
  }
  resultOf(call, signal) {
    const error = call.toError();
    if (error instanceof UnavailableError) this.throwIfAborted(signal);
    if (error) throw error;
    return call.result;
  }
  async runJson(call, request, field, signal) {
    const codec = {
      toRequest: () => request,
      async readResults(exchange, _, results) {
        const head = await exchange.send();
        const document = head.status === 200 ? await exchange.readJson() : {};
        if (field && isSuccess(head) && document[field] === undefined) throw new Error(`the response has no field "${field}"`);
        const failedRead = document.objects?.find((object) => !isSuccess(object));
        results.push({ ...head, ...failedRead, document });
      },
    };
    const { document = {}, warning } = await this.run(call, codec, signal);
    this.warn(warning);
    return document;
  }
  async runAll(calls, codec, signal) {
    if (codec.isUrgent) return this.#attemptWithRetries(calls, codec, signal);
    const task = async () => {
      await this.#attemptWithRetries(calls, codec, signal);
      if (calls.some((call) => !isRetriable(call.result))) this.#queue.recordProgress();
      else if (!signal?.aborted) this.#queue.dropStalled(this.timeout);
    };
    if (await this.#queue.run(task, signal)) return;
    const error = `it waited behind other calls, none of which has succeeded for ${this.timeout} ms`;
    for (const call of calls) call.record({ status: 0, endpoint: "the cluster", error, neverSent: true }, false);
  }
  async #attemptWithRetries(calls, codec, signal) {
    const tried = new Set();
    const refusals = new Refusals();
    let pending = calls;
    const { health, timeout } = this;
    let retries = codec.retries ?? this.retries;
    let hasLostConnection = false;
    let previous;
    for (let number = 1; ; number++) {
      const request = codec.toRequest(pending, number);
      const endpoint = previous?.replacement ?? health.pick(tried, refusals.count > 0);
      if (refusals.count > 0) {
        await this.#pauseAfterRefusal(refusals, endpoint, codec.isUrgent, signal);
        if (signal?.aborted || this.closed.aborted) return;
      }
      if (hasLostConnection) this.transport.closeIdle?.(endpoint.url); // The idle connections may be dead too.
      const exchange = new Exchange(this, endpoint, signal, request);
      const canFailOver = retries >= 1 && tried.size < health.endpoints.length;
      const hasAlternative = retries >= 1 || pending.every((call) => call.result.status !== 0);
      const attempt = new Attempt(health, endpoint, exchange, { request, timeout, canFailOver, hasAlternative, previous });
      const results = await this.#readResults(attempt, exchange, pending, codec, signal);
      const refusal = results.find(isOverloaded);
      if (refusal) refusals.add(endpoint, refusal, performance.now());
      pending.forEach((call, i) => call.record(results[i], this.transport.resends));
      pending = pending.filter((call) => isRetriable(call.result));
      if (pending.length === 0 || retries < 1) return;
      previous = attempt;
      health.probeUnresponsive();
      if (attempt.replacement) {
        tried.add(attempt.replacement).delete(endpoint);
      } else {
        retries--;
        hasLostConnection = results.some(({ status, neverSent }) => status === 0 && !neverSent);
      }
      const rateLimit = results.find(({ status }) => status === 429);
      if (rateLimit || (health.untried(tried).length === 0 && !attempt.replacement && !refusal)) {
        const requestedDelay = rateLimit?.retryAfter ?? 0;
        if (requestedDelay > this.timeout) return;
        await sleep(requestedDelay + backoff(number), signal, this.closed);
      }
      if (signal?.aborted || this.closed.aborted) return;
    }
  }
  async #pauseAfterRefusal(refusals, next, isUrgent, signal) {
    const delay = refusals.pause(next.isBusy, isUrgent ? URGENT_TIMEOUT : this.timeout, Math.random());
    if (delay === 0) return;
    const pause = sleep(delay, signal, this.closed);
    await (isUrgent ? pause : this.#queue.lendSlot(pause, signal));
  }
  async #readResults(attempt, exchange, calls, codec, signal) {
    const wasAbortedBefore = signal?.aborted;
    const results = [];
    try {
      await codec.readResults(exchange, calls, results);
      if (results.length < calls.length) throw new Error("the response ended before its last result");
      attempt.record(results[0]);
      return results;
    } catch (error) {
      const failure = exchange.toFailure(error);
      const wasCanceled = signal?.aborted && signal.reason?.name !== "TimeoutError";
      if (!wasCanceled && !wasAbortedBefore && !attempt.replacement) {
        attempt.endpoint.suspect();
        attempt.endpoint.recordLostRequest(!failure.neverSent);
        this.transport.closeIdle?.(attempt.endpoint.url);
        const needsProbe = isAddressTimeout(error) && this.health.endpoints.length > 1;
        if (needsProbe) void this.health.probe(attempt.endpoint);
      }
      return calls.map((_, i) => results[i] ?? failure);
    } finally {
      attempt.stop();
      exchange.close();
    }
  }
}
function parseEndpoint(text) {
  if (!/^https?:\/\/[^@?#,]+$/.test(text)) {
    throw new TypeError("Each endpoint must be one URL such as http://127.0.0.1:8098, without a password or a query.");
  }
  return new URL(text);
}
module.exports = { Cluster };
