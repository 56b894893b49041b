// Code generated from src/queue.js by "npm run generate". DO NOT EDIT.
"use strict";
const { Scope } = require("./timing.js");
class Queue {
  #freeSlots;
  #lastProgress = -Infinity;
  #waiters = new Set();
  #returning = new Set();
  constructor(slots) {
    this.#freeSlots = slots;
  }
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
  dropStalled(period) {
    const start = performance.now() - period;
    for (const { since, leave } of this.#waiters) {
      if (Math.max(since, this.#lastProgress) > start) break;
      leave(false);
    }
  }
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
module.exports = { Queue };
