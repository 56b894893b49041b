// Code generated from src/queue.js by "npm run generate". DO NOT EDIT.
"use strict";
const { Scope } = require("./timing.js");
class Queue {
  #freeSlots;
  #waiters = new Set();
  constructor(slots) {
    this.#freeSlots = slots;
  }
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
module.exports = { Queue };
