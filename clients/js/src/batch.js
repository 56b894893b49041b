import { CALL_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS, WRITE_OPTIONS, checkInteger, checkOptions } from "./arguments.js";
import { isSuccess } from "./call.js";
import { toUtf8 } from "./encoding.js";
import { BatchError, UnavailableError } from "./errors.js";
import {
  CONTEXT_READS,
  KeyCall,
  contextToOverwrite,
  deleteOperation,
  getOperation,
  needsContext,
  needsNewContext,
  putOperation,
  updateOperation,
} from "./operations.js";
import { allowsWeakerRead } from "./overload.js";
import { backoff, sleep } from "./timing.js";
import { Entry } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { Operation } from "./internal.js" */
/** @import { RemoteBucket } from "./remote.js" */

const MAX_LINES = 1000;
const MAX_BYTES = 4 * 2 ** 20; // Half of the server's limit leaves room for contexts and session tokens.

/**
 * @template T
 * @implements {api.Batch<T>}
 */
export class Batch {
  #remote;
  #merge;
  /** @type {KeyCall[]} */
  #calls = [];

  /**
   * @param {RemoteBucket} remote
   * @param {api.BucketOptions<T>["merge"]} merge
   */
  constructor(remote, merge) {
    this.#remote = remote;
    this.#merge = merge;
  }

  /** @type {api.Batch<T>["get"]} */
  get(key) {
    return this.#add(getOperation(key));
  }

  /** @type {api.Batch<T>["put"]} */
  put(key, value, options = {}) {
    checkOptions(options, PUT_OPTIONS);
    return this.#add(putOperation(key, value, options));
  }

  /** @type {api.Batch<T>["delete"]} */
  delete(key, options = {}) {
    checkOptions(options, DELETE_OPTIONS);
    return this.#add(deleteOperation(key, options));
  }

  /** @type {api.Batch<T>["increment"]} */
  increment(key, amount = 1, options = {}) {
    checkInteger("amount", amount);
    return this.apply(key, { increment: amount }, options);
  }

  /** @type {api.Batch<T>["apply"]} */
  apply(key, operation, options = {}) {
    checkOptions(options, [...WRITE_OPTIONS, "ttl"]);
    return this.#add(updateOperation(key, operation, options));
  }

  /** @type {api.Batch<T>["exec"]} */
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

  /** @param {Operation} operation */
  #add(operation) {
    toUtf8(operation.key); // This call rejects a key that JSON cannot carry.
    this.#calls.push(new KeyCall(this.#remote, operation));
    return this;
  }

  /**
   * Sends the requests one after another, and returns an error for each call that it has not sent.
   * @param {KeyCall[]} calls
   * @param {api.CallOptions} options
   * @returns {Promise<Map<KeyCall, UnavailableError>>}
   */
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
        // If no node responds, each further request would only wait for its timeouts.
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

  /**
   * Gives the puts their contexts. Returns the puts that must not be sent, whose result is then the failure of their read.
   * @param {KeyCall[]} puts
   * @param {api.CallOptions} options
   */
  async #readContexts(puts, options) {
    /** @type {Set<KeyCall>} */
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

/**
 * A request has each key only once, so that retrying any of its lines keeps the operations on that key in order.
 * @param {KeyCall[]} calls
 */
function splitIntoRequests(calls) {
  /** @type {{calls: KeyCall[], bytes: number}[]} */
  const requests = [];
  /** @type {Map<string, number>} */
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
