// Code generated from src/feed.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkName, checkOptions } = require("./arguments.js");
const { Attempt } = require("./attempt.js");
const { Call, describeFailure, isRetriable, isSuccess } = require("./call.js");
const { FeedGoneError, RequestError } = require("./errors.js");
const { Exchange } = require("./exchange.js");
const { Refusals, isOverloaded } = require("./overload.js");
const { backoff, sleep } = require("./timing.js");
const MIN_BLOCKED_TIME = 5000;
const MAX_BLOCKED_TIME = 60_000;
const STABLE_CONNECTION_TIME = 10_000;
class Feed {
  #remote;
  #options;
  #since;
  #resolve;
  #wasAccepted = false;
  #hasYielded = false;
  #allowedBlockedTime = MIN_BLOCKED_TIME;
  constructor(remote, options) {
    checkOptions(options, ["since", "prefix", "enable", "follow", "signal"]);
    this.#remote = remote;
    this.#options = { ...options, follow: options.follow ?? true };
    this.#since = options.since ?? "now";
    checkName('option "since"', this.#since);
  }
  async *lines() {
    const { cluster, name } = this.#remote;
    const { signal, follow } = this.#options;
    this.#resolve = await this.#remote.readRule(signal);
    const tried = new Set();
    let refusals = new Refusals();
    let hasHadResponse = false;
    for (let failures = 0; ; failures++) {
      const endpoint = cluster.health.pick(tried, refusals.count > 0);
      const pause = refusals.pause(endpoint.isBusy, cluster.timeout, Math.random());
      if (pause > 0) await sleep(pause, signal, cluster.closed);
      const connectedAt = performance.now();
      const failure = yield* this.#readConnection(endpoint, hasHadResponse || failures < cluster.retries);
      if (!failure) return;
      if (this.#wasAccepted || failure.status !== 0) hasHadResponse = true;
      cluster.throwIfAborted(signal);
      const lacksParameter = failure.status === 400 && failure.error?.startsWith('"resolve" is not a parameter');
      if (lacksParameter && this.#resolve !== this.#remote.resolve) {
        this.#resolve = undefined;
        continue;
      }
      const retriesForever = this.#wasAccepted && follow;
      this.#throwIfFinal(failure, retriesForever || failures < cluster.retries);
      if (isOverloaded(failure)) {
        refusals.add(endpoint, failure, performance.now());
      } else {
        refusals = new Refusals();
        endpoint.suspect();
      }
      if (failure.status === 0) endpoint.recordLostRequest(!failure.neverSent);
      cluster.health.probeUnresponsive();
      if (failure.status === 0) cluster.transport.closeIdle?.(endpoint.url);
      if (this.#wasAccepted) cluster.warn(`The change feed of ${name} will resume from its last cursor. ${describeFailure(failure)}`);
      if (retriesForever && performance.now() - connectedAt > STABLE_CONNECTION_TIME) failures = 0;
      await sleep(backoff(failures), signal, cluster.closed);
    }
  }
  #throwIfFinal(failure, hasRetries) {
    const { name } = this.#remote;
    const { status, code } = failure;
    if (status === 410 || (this.#hasYielded && ["now", "all"].includes(this.#since))) {
      const message = `Changes of ${name} may be missing. Watch again with since: "all". ${describeFailure(failure)}`;
      throw new FeedGoneError(message, { httpStatus: status || undefined });
    }
    if (status === 409) throw new RequestError(`The change feed of ${name} is off. Turn it on with enable: true.`, { httpStatus: status, code });
    if (hasRetries && (isRetriable(failure) || status >= 500)) return;
    const call = new Call(`watch ${name}`);
    call.record(failure, false);
    throw call.toError();
  }
  async *#readConnection(endpoint, hasAlternative) {
    const { cluster, path } = this.#remote;
    const { enable, prefix, follow, signal } = this.#options;
    const request = {
      method: enable && !this.#wasAccepted ? "POST" : "GET", // A reconnection must not turn on a feed that was turned off.
      path: `/v1${path}/changes`,
      params: { since: this.#since, prefix, follow, values: true, resolve: this.#resolve, encoding: "url" },
      isFeed: true,
    };
    const exchange = new Exchange(cluster, endpoint, signal, request);
    try {
      const head = await this.#connect(endpoint, exchange, request, hasAlternative);
      if (!isSuccess(head)) return head;
      cluster.warn(head.warning);
      this.#wasAccepted = true;
      let blockedSince = Infinity;
      for await (const line of exchange.readLines()) {
        if (line.error && !isSuccess(line)) return { ...line, endpoint: head.endpoint };
        if (!line.key && !line.cursor) throw new Error("a line has neither a key nor a cursor");
        this.#hasYielded = true;
        if (line.cursor && (follow || hasAlternative)) endpoint.feeds.add(exchange);
        yield line;
        if (!line.cursor) continue;
        this.#since = line.cursor;
        if (line.caught_up && !follow) return undefined;
        if (line.caught_up) this.#allowedBlockedTime = MIN_BLOCKED_TIME;
        blockedSince = line.waiting ? Math.min(blockedSince, performance.now()) : Infinity;
        if (performance.now() - blockedSince >= this.#allowedBlockedTime) {
          this.#allowedBlockedTime = Math.min(2 * this.#allowedBlockedTime, MAX_BLOCKED_TIME);
          throw new Error(`the feed is blocked: ${line.waiting}`);
        }
      }
      throw new Error("the response ended early");
    } catch (error) {
      return exchange.toFailure(error);
    } finally {
      endpoint.feeds.delete(exchange);
      exchange.close();
    }
  }
  async #connect(endpoint, exchange, request, hasAlternative) {
    const { health, timeout } = this.#remote.cluster;
    const sentAt = performance.now();
    const attempt = new Attempt(health, endpoint, exchange, { request, timeout, canFailOver: false, hasAlternative });
    try {
      const head = await exchange.send();
      endpoint.recordResponse(sentAt);
      return head;
    } finally {
      attempt.stop();
    }
  }
}
module.exports = { Feed };
