// Code generated from src/batch.js by "npm run generate". DO NOT EDIT.
"use strict";
const { CALL_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS, WRITE_OPTIONS, checkInteger, checkOptions } = require("./arguments.js");
const { checkText } = require("./encoding.js");
const { BatchError, UnavailableError } = require("./errors.js");
const { KeyCall, addsSibling, deleteOperation, getOperation, putOperation, updateOperation } = require("./operations.js");
const { Entry } = require("./values.js");
const MAX_LINES = 1000;
const MAX_BYTES = 8 * 2 ** 20;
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
    if (!this.#remote.hasChosenType) {
      throw new TypeError('An operation on a data type needs a bucket type. Open the bucket with type: "counters", or with type: "default" for Riak\'s counters.');
    }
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
    checkText(operation.key);
    this.#calls.push(new KeyCall(this.#remote, operation));
    return this;
  }
  async #send(calls, options) {
    const requests = splitIntoRequests(calls, this.#remote.hasSession ? MAX_BYTES / 2 : MAX_BYTES); // Session tokens need room too.
    try {
      while (requests.length > 0) {
        const [request] = requests;
        await this.#remote.runBatch(request, options);
        requests.shift();
        if (request.every(({ result }) => result.status === 0)) throw request[0].result.cause;
      }
      return new Map();
    } catch (cause) {
      const error = new UnavailableError("The operation was not sent, because an earlier request of the batch failed.", { cause });
      return new Map(requests.flat().map((call) => [call, error]));
    }
  }
}
function splitIntoRequests(calls, maxBytes) {
  const requests = [];
  const lastRequestOfKey = new Map();
  for (const call of calls) {
    const bytes = call.lineSize;
    const addsSiblings = addsSibling(call.operation);
    const fits = (/** @type {(typeof requests)[number]} */ request) =>
      request.addsSiblings === addsSiblings && request.calls.length < MAX_LINES && request.bytes + bytes <= maxBytes;
    let i = (lastRequestOfKey.get(call.operation.key) ?? -1) + 1;
    while (i < requests.length && !fits(requests[i])) i++;
    requests[i] ??= { calls: [], bytes: 0, addsSiblings };
    requests[i].calls.push(call);
    requests[i].bytes += bytes;
    lastRequestOfKey.set(call.operation.key, i);
  }
  return requests.map((request) => request.calls);
}
module.exports = { Batch };
