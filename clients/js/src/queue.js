import { Scope } from "./timing.js";

/** Limits how many tasks run at once. The others wait in order, and each of them has a caller that awaits it. */
export class Queue {
  #freeSlots;
  /** @type {Set<() => void>} */
  #waiters = new Set();

  /** @param {number} slots */
  constructor(slots) {
    this.#freeSlots = slots;
  }

  /**
   * @param {() => Promise<void>} task
   * @param {AbortSignal | undefined} signal An abort starts the task at once, so that the task can report the abort.
   */
  async run(task, signal) {
    if (this.#freeSlots > 0 || signal?.aborted) this.#freeSlots--;
    else await this.#waitForSlot(signal);
    try {
      await task();
    } finally {
      this.#freeSlots++;
      const [admitNext] = this.#waiters;
      if (this.#freeSlots > 0) admitNext?.();
    }
  }

  /**
   * @param {AbortSignal | undefined} signal
   * @returns {Promise<void>}
   */
  #waitForSlot(signal) {
    return new Promise((resolve) => {
      const scope = signal && new Scope(signal);
      const admit = () => {
        scope?.detach();
        this.#waiters.delete(admit);
        this.#freeSlots--;
        resolve();
      };
      if (scope) scope.onAbort = admit;
      this.#waiters.add(admit);
    });
  }
}
