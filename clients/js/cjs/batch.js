// Code generated from src/batch.js by "npm run generate". DO NOT EDIT.
"use strict";
const { CALL_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS, WRITE_OPTIONS, checkInteger, checkOptions } = require("./arguments.js");
const { isSuccess } = require("./call.js");
const { toUtf8 } = require("./encoding.js");
const { BatchError, UnavailableError } = require("./errors.js");
const {
  CONTEXT_READS,
  KeyCall,
  contextToOverwrite,
  deleteOperation,
  getOperation,
  needsContext,
  needsNewContext,
  putOperation,
  updateOperation,
} = require("./operations.js");
const { allowsWeakerRead } = require("./overload.js");
const { backoff, sleep } = require("./timing.js");
const { Entry } = require("./values.js");
const MAX_LINES = 1000;
const MAX_BYTES = 4 * 2 ** 20; // Half of the server's limit leaves room for contexts and session tokens.
class Batch {
  #remote;
  #merge;
  #calls = [];
  constructor(remote, merge) {
    this.#remote = remote;
    this.#merge = merge;
  }
  get(key) {
    return this.#add(getOperation(key));
  }
  put(key, value, options = {}) {
    checkOptions(options, PUT_OPTIONS);
    return this.#add(putOperation(key, value, options));
  }
  delete(key, options = {}) {
    checkOptions(options, DELETE_OPTIONS);
    return this.#add(deleteOperation(key, options));
  }
  increment(key, amount = 1, options = {}) {
    checkInteger("amount", amount);
    return this.apply(key, { increment: amount }, options);
  }
  apply(key, operation, options = {}) {
    checkOptions(options, [...WRITE_OPTIONS, "ttl"]);
    return this.#add(updateOperation(key, operation, options));
  }
  async exec(options = {}) {
    checkOptions(options, CALL_OPTIONS);
    const calls = this.#calls.splice(0);
    const unsent = await this.#send(calls, options);
    const errors = calls.map((call) => unsent.get(call) ?? call.toError());
    const entries = calls.map(({ operation: { op, key }, result }) => (op === "get" ? new Entry(key, result, this.#merge) : undefined));
    const failures = errors.filter((error) => error !== undefined);
    if (failures.length === 0) return entries;
    throw new BatchError(`${failures.length} of ${calls.length} operations failed. The property "results" has each outcome.`, {
      cause: failures[0],
      results: errors.map((error, i) => error ?? entries[i]),
    });
  }
  #add(operation) {
    toUtf8(operation.key); // This call rejects a key that JSON cannot carry.
    this.#calls.push(new KeyCall(this.#remote, operation));
    return this;
  }
  async #send(calls, options) {
    const requests = splitIntoRequests(calls);
    try {
      for (let retries = 0; requests.length > 0; ) {
        const [request] = requests;
        const puts = request.filter(({ operation }) => operation.op === "put" && needsContext(operation));
        const failedPuts = await this.#readContexts(puts, options);
        const ready = request.filter((call) => !failedPuts.has(call));
        if (ready.length > 0) await this.#remote.runBatch(ready, options);
        requests.shift();
        if (request.every(({ result }) => result.status === 0)) throw request[0].result.cause;
        const refused = puts.filter((put) => needsNewContext(put.toError(), retries));
        if (refused.length === 0) {
          retries = 0;
          continue;
        }
        for (const put of refused) {
          put.restart();
          put.operation.context = undefined;
        }
        requests.unshift(refused);
        await sleep(backoff(retries++), options.signal, this.#remote.cluster.closed);
      }
      return new Map();
    } catch (cause) {
      const error = new UnavailableError("The operation was not sent, because an earlier request of the batch failed.", { cause });
      return new Map(requests.flat().map((call) => [call, error]));
    }
  }
  async #readContexts(puts, options) {
    const failed = new Set();
    for (const quorums of CONTEXT_READS) {
      if (puts.length === 0) break;
      const reads = puts.map(({ operation }) => new KeyCall(this.#remote, getOperation(operation.key)));
      await this.#remote.runBatch(reads, { ...options, ...quorums });
      for (const [i, { result }] of reads.entries()) {
        if (isSuccess(result)) {
          puts[i].operation.context = contextToOverwrite(result);
        } else if (!allowsWeakerRead(result)) {
          puts[i].result = result;
          failed.add(puts[i]);
        }
      }
      puts = puts.filter((_, i) => allowsWeakerRead(reads[i].result));
    }
    return failed;
  }
}
function splitIntoRequests(calls) {
  const requests = [];
  const lastRequestOfKey = new Map();
  for (const call of calls) {
    const bytes = toUtf8(call.toLine()).length;
    let i = (lastRequestOfKey.get(call.operation.key) ?? -1) + 1;
    while (i < requests.length && (requests[i].calls.length === MAX_LINES || requests[i].bytes + bytes > MAX_BYTES)) i++;
    requests[i] ??= { calls: [], bytes: 0 };
    requests[i].calls.push(call);
    requests[i].bytes += bytes;
    lastRequestOfKey.set(call.operation.key, i);
  }
  return requests.map((request) => request.calls);
}
module.exports = { Batch };
