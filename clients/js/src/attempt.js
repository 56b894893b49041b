import { isNotReady } from "./call.js";
import { MAX_MEASURED_BYTES } from "./latency.js";
import { isOverloaded } from "./overload.js";

/** @import { Exchange } from "./exchange.js" */
/** @import { Endpoint, Health } from "./health.js" */
/** @import { Request, Result } from "./internal.js" */

// An endpoint is probed if it responds to nothing for this long, plus a millisecond for each KiB of the request.
const PROBE_AFTER = 500;
// After this time, a node can tell that it was paused or cut off, and looks for a retry before it applies a write.
const MIN_FAILOVER_WAIT = 2000;
// A node behind a network partition responds quickly, but may store a copy of each write that misses its quorum. The cooldown is
// short, because the cause of an error may also lie with the key.
const COOLDOWN_AFTER_ERROR = 2000;

/** Watches and measures one exchange, and aborts it if the call should move to another endpoint. The caller must stop it. */
export class Attempt {
  /**
   * The endpoint for the speculative retry, once this attempt has been abandoned as late.
   * @type {Endpoint | undefined}
   */
  replacement;
  #health;
  #exchange;
  #request;
  #canFailOver;
  #hasAlternative;
  #previous;
  #kind;
  #lateAfter;
  #sentAt = performance.now();
  #isLate = false;
  #isStopped = false;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /**
   * @param {Health} health
   * @param {Endpoint} endpoint
   * @param {Exchange} exchange
   * @param {{request: Request, timeout: number, canFailOver: boolean, hasAlternative: boolean, previous?: Attempt}} options
   *   With `hasAlternative`, the call has a retry left, or an earlier response that it can report.
   */
  constructor(health, endpoint, exchange, { request, timeout, canFailOver, hasAlternative, previous }) {
    const size = request.body?.length ?? 0;
    this.endpoint = endpoint;
    this.#health = health;
    this.#exchange = exchange;
    this.#request = request;
    this.#canFailOver = canFailOver;
    this.#hasAlternative = hasAlternative;
    this.#previous = previous;
    this.#kind = size <= MAX_MEASURED_BYTES ? request.kind : undefined;
    this.#lateAfter = health.lateAfter(this.#kind);
    endpoint.inFlight++;
    endpoint.outstanding++;
    if (health.endpoints.length === 1) return;
    // A speculative retry starts from the beginning, so it must not come near the timeout.
    if (this.#lateAfter < Math.min(PROBE_AFTER, timeout / 4)) this.#schedule(this.#lateAfter, () => this.#becomeLate());
    else this.#watchLiveness(PROBE_AFTER + (size >> 10));
  }

  /** @param {Result} result The first result of a complete response. */
  record(result) {
    const { status, receipt } = result;
    const { bucketPath } = this.#request;
    this.endpoint.recordResponse(this.#sentAt);
    if (isNotReady(result) || [502, 504].includes(status)) this.endpoint.suspect();
    else if (status >= 500 && !isOverloaded(result)) this.endpoint.suspect(COOLDOWN_AFTER_ERROR);
    if (bucketPath && receipt && status < 400) this.#health.recordReceipt(bucketPath, receipt);
    if (!this.#kind || status >= 429 || this.#exchange.bytesRead > MAX_MEASURED_BYTES) return;
    this.#health.recordLatency(this.#kind, this.endpoint, this.#sentAt);
    // If a speculative retry is late too, the cause is the call and not the first endpoint.
    const first = this.#previous;
    if (first?.replacement && performance.now() - this.#sentAt < first.#lateAfter) {
      this.#health.recordLatency(this.#kind, first.endpoint, first.#sentAt);
    }
  }

  stop() {
    const { endpoint } = this;
    this.#isStopped = true;
    this.#previous = undefined;
    clearTimeout(this.#timer);
    endpoint.outstanding = Math.min(endpoint.outstanding, --endpoint.inFlight);
    if (this.#isLate) endpoint.late--;
  }

  /**
   * After the event loop has been busy, timers run before the responses that have arrived. The second timer lets those go first.
   * @param {number} delay
   * @param {() => void} action
   */
  #schedule(delay, action) {
    this.#timer = setTimeout(() => {
      this.#timer = setTimeout(action, 1);
    }, Math.ceil(delay));
  }

  /** If the budget allows, probes a silent endpoint, and chooses the endpoint for a speculative retry. */
  #becomeLate() {
    const { endpoint } = this;
    const health = this.#health;
    this.#watchLiveness(PROBE_AFTER - this.#lateAfter);
    if (this.#exchange.hasResponse) return;
    this.#isLate = true;
    endpoint.late++;
    const { method, isRepeatableWrite, bucketPath = "" } = this.#request;
    const isSafe = method === "GET" || (isRepeatableWrite && health.speculativeBuckets.has(bucketPath));
    const maySpeculate = isSafe && this.#canFailOver && !this.#previous;
    const replacement = maySpeculate ? health.pickHealthy(health.endpoints.filter(({ late }) => late === 0)) : undefined;
    const isSilent = endpoint.lastResponse <= this.#sentAt;
    const needsProbe = isSilent && !endpoint.probe;
    if (!(replacement || needsProbe) || !health.budget.spend(isSilent)) return;
    if (needsProbe) void health.probe(endpoint);
    this.replacement = replacement;
    if (replacement) this.#exchange.abort("the response is late");
  }

  /** @param {number} delay */
  #watchLiveness(delay) {
    const since = performance.now();
    this.#schedule(delay, async () => {
      if (this.endpoint.lastResponse <= since) await this.#health.probe(this.endpoint);
      if (!this.#isStopped) this.#failOverIfUnresponsive();
    });
  }

  #failOverIfUnresponsive() {
    const wait = this.#sentAt + MIN_FAILOVER_WAIT - performance.now();
    const mayLeave = this.#canFailOver || (this.#hasAlternative && this.#health.isSkipped(this.endpoint));
    if (!this.endpoint.isUnresponsive || !mayLeave) this.#watchLiveness(PROBE_AFTER);
    else if (wait > 0) this.#schedule(wait, () => this.#failOverIfUnresponsive());
    else this.#exchange.abort("the node has stopped responding");
  }
}
