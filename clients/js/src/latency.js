// The rules for late requests and for the budget of extra requests. This module does no I/O. The Go and Python clients have the
// same rules, which docs/develop/clients.md#failover describes.

/** A larger request or response is slow by nature. */
export const MAX_MEASURED_BYTES = 64 * 1024;

const WINDOW_SAMPLES = 128;
const SAMPLES_PER_UPDATE = 8;
const MIN_LATE_AFTER = 5;
// A late request adds this weight to the score of its endpoint, and a timely request subtracts 1.
const STRIKE_WEIGHT = 4;
const SLOW_SCORE = 3 * STRIKE_WEIGHT;
// The budget is counted in measured responses. One speculation pays for a probe and a speculative retry.
const SPECULATION_COST = 100;
const INITIAL_BUDGET = 20 * SPECULATION_COST;
const MAX_BUDGET = 32 * SPECULATION_COST;
const BUDGET_RESERVE = 10 * SPECULATION_COST;

/** The recent latencies of one kind of call, by endpoint. */
export class Latencies {
  lateAfter = Infinity;
  #windows;
  #lastTimely = -Infinity;

  /** @param {number} length The number of endpoints. */
  constructor(length) {
    this.#windows = Array.from({ length }, () => ({ samples: new Float64Array(WINDOW_SAMPLES), count: 0, p98: 0, score: 0, lastStrike: 0 }));
  }

  /**
   * Adds the latency of a request, and reports whether its endpoint has now proved slow.
   * @param {number} endpoint
   * @param {number} sentAt
   * @param {number} now
   */
  record(endpoint, sentAt, now) {
    const recent = this.#windows[endpoint];
    if (now - sentAt < this.lateAfter) {
      recent.score = Math.max(recent.score - 1, 0);
      this.#lastTimely = sentAt;
    } else if (sentAt >= recent.lastStrike || this.#lastTimely > sentAt) {
      // Requests that one pause of the client or the cluster has delayed together count only once.
      recent.score += STRIKE_WEIGHT;
      recent.lastStrike = now;
    }
    recent.samples[recent.count++ % WINDOW_SAMPLES] = now - sentAt;
    if (recent.count % SAMPLES_PER_UPDATE === 0) this.#update(endpoint);
    if (recent.score < SLOW_SCORE) return false;
    recent.score = 0;
    return true;
  }

  /**
   * Follows the median endpoint, which a failing minority cannot move.
   * @param {number} endpoint
   */
  #update(endpoint) {
    const recent = this.#windows[endpoint];
    const samples = recent.samples.slice(0, recent.count).sort().reverse();
    recent.p98 = samples[Math.floor(samples.length / 50)];
    const known = this.#windows.filter(({ count }) => count >= SAMPLES_PER_UPDATE).sort((a, b) => a.p98 - b.p98);
    this.lateAfter = Math.max(2 * known[(known.length - 1) >> 1].p98, MIN_LATE_AFTER);
  }
}

/** Limits the extra requests that late requests cause. */
export class Budget {
  #balance = INITIAL_BUDGET;

  earn() {
    this.#balance = Math.min(this.#balance + 1, MAX_BUDGET);
  }

  /**
   * Pays for one speculation if possible.
   * @param {boolean} useReserve The reserve is kept for endpoints that respond to nothing.
   */
  spend(useReserve) {
    if (this.#balance - SPECULATION_COST < (useReserve ? 0 : BUDGET_RESERVE)) return false;
    this.#balance -= SPECULATION_COST;
    return true;
  }
}
