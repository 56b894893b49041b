// Chooses, suspects and probes endpoints.

import { Budget, Latencies } from "./latency.js";
import { setBackgroundTimeout } from "./timing.js";

/** @import { Exchange } from "./exchange.js" */
/** @import { Probe } from "./probe.js" */

// A suspect endpoint must pass a series of probes, because a node that pauses again and again passes a single one.
const RECOVERY_PROBES = 12;
const RECOVERY_INTERVAL = 100;
const MIN_SLOW_PROBE = 100;
const COOLDOWN = 5000;
// Probes cannot detect a slow disk, so the cooldown doubles if an endpoint soon proves slow again.
const RELAPSE_WINDOW = 60_000;
const MAX_RELAPSES = 3;
const LATE_LOAD = 8; // One late request weighs as much as this many outstanding requests.
const MAX_KINDS = 64; // Calls of further kinds are never late.
const MAX_BUCKETS = 10_000; // At this limit, all buckets are forgotten.

export class Endpoint {
  /** This is 0 unless the endpoint is suspect. */
  cooldownUntil = 0;
  suspectSince = -Infinity;
  slowUntil = -Infinity;
  relapses = 0;
  /** The end of the Retry-After of the latest refusal. */
  busyUntil = -Infinity;
  lastResponse = -Infinity;
  /** A probe has timed out, and no response has arrived since. */
  isUnresponsive = false;
  /** A request has failed without a response, and none has arrived since. */
  hasLostRequest = false;
  isUnreachable = false;
  /** @type {Set<Exchange>} The open feeds that can continue at another endpoint. */
  feeds = new Set();
  isRecovering = false;
  /** @type {{start: number, done: Promise<void>} | undefined} */
  probe;
  inFlight = 0;
  /** The requests in flight that were sent after the last response. */
  outstanding = 0;
  late = 0;

  /**
   * @param {URL} url
   * @param {number} index
   */
  constructor(url, index) {
    this.url = url;
    this.origin = url.origin;
    this.pathPrefix = url.pathname.replace(/\/$/, "");
    this.index = index;
  }

  get isHealthy() {
    return this.cooldownUntil === 0 && (!this.probe || this.lastResponse > this.probe.start);
  }

  /** Whether a call can expect a response, which may be an error status. */
  get responds() {
    return !this.isUnresponsive && !this.isUnreachable;
  }

  get isBusy() {
    return this.busyUntil > performance.now();
  }

  get load() {
    return this.outstanding + LATE_LOAD * this.late;
  }

  suspect(cooldown = COOLDOWN) {
    this.suspectSince = performance.now();
    this.cooldownUntil = this.suspectSince + cooldown;
  }

  /** @param {number} sentAt */
  recordResponse(sentAt) {
    this.lastResponse = performance.now();
    this.outstanding = 0;
    this.markResponsive();
    if (sentAt >= this.suspectSince) this.cooldownUntil = 0;
  }

  /**
   * If the request was sent, only its connection may have broken, so it takes a second loss to make the endpoint unreachable.
   * @param {boolean} wasSent
   */
  recordLostRequest(wasSent) {
    this.isUnreachable = this.hasLostRequest || !wasSent;
    this.hasLostRequest = true;
  }

  markResponsive() {
    this.isUnresponsive = false;
    this.hasLostRequest = false;
    this.isUnreachable = false;
  }
}

/** What a client knows about its endpoints. */
export class Health {
  budget = new Budget();
  /** @type {Set<string>} */
  speculativeBuckets = new Set();
  /** @type {Map<string | undefined, Latencies>} */
  #latencies = new Map();
  #slowProbeAfter = Infinity;
  #next = 0;
  #sendProbe;

  /**
   * @param {URL[]} urls
   * @param {(url: URL) => Promise<Probe>} sendProbe It must not reject.
   */
  constructor(urls, sendProbe) {
    this.endpoints = urls.map((url, index) => new Endpoint(url, index));
    this.#sendProbe = sendProbe;
  }

  /**
   * Returns the next endpoint, and adds it to `tried`. If no usable endpoint is left, a new round starts. This method also
   * starts to test the endpoints whose cooldown has ended.
   * @param {Set<Endpoint>} tried
   * @param {boolean} [avoidsBusy]
   */
  pick(tried, avoidsBusy = false) {
    for (const endpoint of this.endpoints) {
      const isDue = endpoint.cooldownUntil !== 0 && endpoint.cooldownUntil <= performance.now();
      if (isDue && !endpoint.isRecovering && this.endpoints.length > 1) void this.#recover(endpoint);
    }
    if (!this.endpoints.some(({ responds }) => responds)) this.probeUnresponsive();
    if (tried.size > 0 && this.untried(tried).length === 0) tried.clear();
    const untried = this.untried(tried);
    const notBusy = avoidsBusy ? this.pickHealthy(untried.filter(({ isBusy }) => !isBusy)) : undefined;
    const picked =
      notBusy ??
      this.pickHealthy(untried) ??
      untried.sort((a, b) => Number(a.isUnresponsive) - Number(b.isUnresponsive) || a.cooldownUntil - b.cooldownUntil)[0];
    tried.add(picked);
    return picked;
  }

  /**
   * Returns the endpoints that a call may still use in its current round.
   * @param {Set<Endpoint>} tried
   */
  untried(tried) {
    return this.endpoints.filter((endpoint) => !tried.has(endpoint) && !this.isSkipped(endpoint));
  }

  /**
   * No call waits for an unresponsive endpoint while another endpoint responds.
   * @param {Endpoint} endpoint
   */
  isSkipped(endpoint) {
    return endpoint.isUnresponsive && this.endpoints.some(({ responds }) => responds);
  }

  /** Call this before a retry, because only a node that has returned may be able to serve the call. */
  probeUnresponsive() {
    for (const endpoint of this.endpoints) {
      if (endpoint.isUnresponsive) void this.probe(endpoint);
    }
  }

  /**
   * Takes the healthy candidates in turn, but skips those that seem to make no progress.
   * @param {Endpoint[]} candidates
   */
  pickHealthy(candidates) {
    const healthy = candidates.filter(({ isHealthy }) => isHealthy);
    const limit = 2 * Math.min(...healthy.map(({ load }) => load)) + 1;
    const usable = healthy.filter(({ load }) => load <= limit);
    const picked = usable.find(({ index }) => index >= this.#next) ?? usable.at(0);
    if (picked) this.#next = picked.index + 1;
    return picked;
  }

  /** @param {string | undefined} kind */
  lateAfter(kind) {
    return this.#latencies.get(kind)?.lateAfter ?? Infinity;
  }

  /**
   * @param {string} kind
   * @param {Endpoint} endpoint
   * @param {number} sentAt
   */
  recordLatency(kind, endpoint, sentAt) {
    if (!this.#latencies.has(kind) && this.#latencies.size < MAX_KINDS) this.#latencies.set(kind, new Latencies(this.endpoints.length));
    const latencies = this.#latencies.get(kind);
    if (!latencies) return;
    this.budget.earn();
    if (latencies.record(endpoint.index, sentAt, performance.now())) this.#suspectSlow(endpoint);
    if (latencies.lateAfter < Infinity) this.#slowProbeAfter = Math.max(2 * latencies.lateAfter, MIN_SLOW_PROBE);
  }

  /**
   * Learns whether the writes of a bucket may have speculative retries.
   * @param {string} bucketPath
   * @param {string} receipt
   */
  recordReceipt(bucketPath, receipt) {
    if (this.speculativeBuckets.size >= MAX_BUCKETS) this.speculativeBuckets.clear();
    if (/lossy=true|consistency=linearizable|zones=/.test(receipt)) this.speculativeBuckets.delete(bucketPath);
    else this.speculativeBuckets.add(bucketPath);
  }

  /**
   * Probes an endpoint, or joins the running probe.
   * @param {Endpoint} endpoint
   */
  probe(endpoint) {
    const start = performance.now();
    endpoint.probe ??= {
      start,
      done: this.#testResponsiveness(endpoint).then(() => {
        endpoint.probe = undefined;
        if (!endpoint.isUnresponsive && performance.now() - start > this.#slowProbeAfter) this.#recordSlowProbe(endpoint);
      }),
    };
    return endpoint.probe.done;
  }

  /**
   * Sends one probe. A quick failure changes nothing, because a router may report a dead host only now and then.
   * @param {Endpoint} endpoint
   */
  async #testResponsiveness(endpoint) {
    const sentAt = performance.now();
    const probe = await this.#sendProbe(endpoint.url);
    if (probe.responded) {
      endpoint.markResponsive();
    } else if (probe.timedOut && endpoint.lastResponse <= sentAt) {
      endpoint.isUnresponsive = true;
      endpoint.suspect();
    }

    for (const other of this.endpoints) {
      if (this.isSkipped(other)) other.feeds.forEach((feed) => feed.abort("the node has stopped responding"));
    }
    return probe;
  }

  /** @param {Endpoint} endpoint */
  async #recover(endpoint) {
    const since = endpoint.suspectSince;
    endpoint.isRecovering = true;
    let passed = true;
    for (let i = 0; passed && i < RECOVERY_PROBES; i++) {
      await new Promise((resolve) => setBackgroundTimeout(() => resolve(undefined), RECOVERY_INTERVAL));
      const limit = performance.now() + this.#slowProbeAfter;
      passed = (await this.#testResponsiveness(endpoint)).succeeded && performance.now() <= limit;
    }
    endpoint.isRecovering = false;
    if (endpoint.cooldownUntil === 0 || endpoint.suspectSince !== since) return; // A call has had a newer result.
    if (passed) endpoint.recordResponse(since);
    else endpoint.suspect();
  }

  /**
   * Keeps at least half of the endpoints, so that an overload is not concentrated on ever fewer nodes.
   * @param {Endpoint} endpoint
   */
  #suspectSlow(endpoint) {
    if (endpoint.cooldownUntil !== 0 || !this.#hasRoomForSuspect()) return;
    const isRelapse = performance.now() - endpoint.slowUntil <= RELAPSE_WINDOW;
    endpoint.relapses = isRelapse ? Math.min(endpoint.relapses + 1, MAX_RELAPSES) : 0;
    endpoint.suspect(COOLDOWN * 2 ** endpoint.relapses);
    endpoint.slowUntil = endpoint.cooldownUntil;
  }

  #hasRoomForSuspect() {
    return 2 * (1 + this.endpoints.filter(({ cooldownUntil }) => cooldownUntil !== 0).length) <= this.endpoints.length;
  }

  /**
   * Displaces endpoints that were only slow, because a brief delay of a healthy endpoint must not keep a failing endpoint in use.
   * @param {Endpoint} endpoint
   */
  #recordSlowProbe(endpoint) {
    for (const other of this.endpoints) {
      if (other.cooldownUntil === other.slowUntil && endpoint.cooldownUntil === 0 && !this.#hasRoomForSuspect()) other.cooldownUntil = 0;
    }
    this.#suspectSlow(endpoint);
  }
}
