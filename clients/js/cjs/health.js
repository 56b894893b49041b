// Code generated from src/health.js by "npm run generate". DO NOT EDIT.
"use strict";
const { Budget, Latencies } = require("./latency.js");
const { setBackgroundTimeout } = require("./timing.js");
const RECOVERY_PROBES = 12;
const RECOVERY_INTERVAL = 100;
const MIN_SLOW_PROBE = 100;
const COOLDOWN = 5000;
const RELAPSE_WINDOW = 60_000;
const MAX_RELAPSES = 3;
const LATE_LOAD = 8; // One late request weighs as much as this many outstanding requests.
const MAX_KINDS = 64; // Calls of further kinds are never late.
const MAX_BUCKETS = 10_000; // At this limit, all buckets are forgotten.
class Endpoint {
  cooldownUntil = 0;
  suspectSince = -Infinity;
  slowUntil = -Infinity;
  relapses = 0;
  busyUntil = -Infinity;
  lastResponse = -Infinity;
  isUnresponsive = false;
  hasLostRequest = false;
  isUnreachable = false;
  feeds = new Set();
  isRecovering = false;
  probe;
  inFlight = 0;
  outstanding = 0;
  late = 0;
  constructor(url, index) {
    this.url = url;
    this.origin = url.origin;
    this.pathPrefix = url.pathname.replace(/\/$/, "");
    this.index = index;
  }
  get isHealthy() {
    return this.cooldownUntil === 0 && (!this.probe || this.lastResponse > this.probe.start);
  }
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
  recordResponse(sentAt) {
    this.lastResponse = performance.now();
    this.outstanding = 0;
    this.markResponsive();
    if (sentAt >= this.suspectSince) this.cooldownUntil = 0;
  }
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
class Health {
  budget = new Budget();
  speculativeBuckets = new Set();
  #latencies = new Map();
  #slowProbeAfter = Infinity;
  #next = 0;
  #sendProbe;
  constructor(urls, sendProbe) {
    this.endpoints = urls.map((url, index) => new Endpoint(url, index));
    this.#sendProbe = sendProbe;
  }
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
  untried(tried) {
    return this.endpoints.filter((endpoint) => !tried.has(endpoint) && !this.isSkipped(endpoint));
  }
  isSkipped(endpoint) {
    return endpoint.isUnresponsive && this.endpoints.some(({ responds }) => responds);
  }
  probeUnresponsive() {
    for (const endpoint of this.endpoints) {
      if (endpoint.isUnresponsive) void this.probe(endpoint);
    }
  }
  pickHealthy(candidates) {
    const healthy = candidates.filter(({ isHealthy }) => isHealthy);
    const limit = 2 * Math.min(...healthy.map(({ load }) => load)) + 1;
    const usable = healthy.filter(({ load }) => load <= limit);
    const picked = usable.find(({ index }) => index >= this.#next) ?? usable.at(0);
    if (picked) this.#next = picked.index + 1;
    return picked;
  }
  lateAfter(kind) {
    return this.#latencies.get(kind)?.lateAfter ?? Infinity;
  }
  recordLatency(kind, endpoint, sentAt) {
    if (!this.#latencies.has(kind) && this.#latencies.size < MAX_KINDS) this.#latencies.set(kind, new Latencies(this.endpoints.length));
    const latencies = this.#latencies.get(kind);
    if (!latencies) return;
    this.budget.earn();
    if (latencies.record(endpoint.index, sentAt, performance.now())) this.#suspectSlow(endpoint);
    if (latencies.lateAfter < Infinity) this.#slowProbeAfter = Math.max(2 * latencies.lateAfter, MIN_SLOW_PROBE);
  }
  recordReceipt(bucketPath, receipt) {
    if (this.speculativeBuckets.size >= MAX_BUCKETS) this.speculativeBuckets.clear();
    if (/lossy=true|consistency=linearizable|zones=/.test(receipt)) this.speculativeBuckets.delete(bucketPath);
    else this.speculativeBuckets.add(bucketPath);
  }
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
  #recordSlowProbe(endpoint) {
    for (const other of this.endpoints) {
      if (other.cooldownUntil === other.slowUntil && endpoint.cooldownUntil === 0 && !this.#hasRoomForSuspect()) other.cooldownUntil = 0;
    }
    this.#suspectSlow(endpoint);
  }
}
module.exports = { Endpoint, Health };
