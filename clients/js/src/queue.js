import { Scope } from "./timing.js";

/** Limits how many tasks run at once. The others wait in order, and each of them has a caller that awaits it. */
export class Queue {
  #freeSlots;
  #lastProgress = -Infinity;
  /** @type {Set<{since: number, leave: (isAdmitted: boolean) => void}>} */
  #waiters = new Set();
  /** @type {Set<{since: number, leave: (isAdmitted: boolean) => void}>} */
  #returning = new Set();

  /** @param {number} slots */
  constructor(slots) {
    this.#freeSlots = slots;
  }

  /**
   * Reports whether the task has run.
   * @param {() => Promise<void>} task
   * @param {AbortSignal | undefined} signal An abort starts the task at once, so that the task can report the abort.
   */
  async run(task, signal) {
    if (this.#freeSlots > 0 || signal?.aborted) this.#freeSlots--;
    else if (!(await this.#waitForSlot(this.#waiters, signal))) return false;
    try {
      await task();
      return true;
    } finally {
      this.#releaseSlot();
    }
  }

  /**
   * Lets other tasks use the slot of a running task during a pause. The task then goes before those that have not started,
   * because a retry must arrive before its request id is forgotten.
   * @param {Promise<void>} pause It must not reject.
   * @param {AbortSignal | undefined} signal
   */
  async lendSlot(pause, signal) {
    this.#releaseSlot();
    await pause;

    if (this.#freeSlots > 0 || signal?.aborted) this.#freeSlots--;
    else await this.#waitForSlot(this.#returning, signal);
  }

  #releaseSlot() {
    this.#freeSlots++;
    const [next] = this.#returning.size > 0 ? this.#returning : this.#waiters;
    if (this.#freeSlots > 0) next?.leave(true);
  }

  recordProgress() {
    this.#lastProgress = performance.now();
  }

  /**
   * Drops the tasks that have waited for a period without any progress. A long queue that advances loses no task.
   * @param {number} period
   */
  dropStalled(period) {
    const start = performance.now() - period;
    for (const { since, leave } of this.#waiters) {
      if (Math.max(since, this.#lastProgress) > start) break;
      leave(false);
    }
  }

  /**
   * @param {Set<unknown>} waiters
   * @param {AbortSignal | undefined} signal
   * @returns {Promise<boolean>}
   */
  #waitForSlot(waiters, signal) {
    return new Promise((resolve) => {
      const scope = new Scope(signal);
      const leave = (/** @type {boolean} */ isAdmitted) => {
        scope.detach();
        waiters.delete(waiter);
        if (isAdmitted) this.#freeSlots--;
        resolve(isAdmitted);
      };
      const waiter = { since: performance.now(), leave };
      scope.onAbort = () => leave(true);
      waiters.add(waiter);
    });
  }
}
