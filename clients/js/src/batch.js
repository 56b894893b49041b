import { CALL_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS, WRITE_OPTIONS, checkInteger, checkOptions } from "./arguments.js";
import { checkText } from "./encoding.js";
import { BatchError, UnavailableError } from "./errors.js";
import { KeyCall, addsSibling, deleteOperation, getOperation, putOperation, updateOperation } from "./operations.js";
import { Entry } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { Operation } from "./internal.js" */
/** @import { RemoteBucket } from "./remote.js" */

const MAX_LINES = 1000;
const MAX_BYTES = 8 * 2 ** 20;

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
    if (!this.#remote.hasChosenType) {
      throw new TypeError('An operation on a data type needs a bucket type. Open the bucket with type: "counters", or with type: "default" for Riak\'s counters.');
    }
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
    checkText(operation.key);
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
    const requests = splitIntoRequests(calls, this.#remote.hasSession ? MAX_BYTES / 2 : MAX_BYTES); // Session tokens need room too.
    try {
      while (requests.length > 0) {
        const [request] = requests;
        await this.#remote.runBatch(request, options);
        requests.shift();
        // If no node responds, each further request would only wait for its timeouts.
        if (request.every(({ result }) => result.status === 0)) throw request[0].result.cause;
      }
      return new Map();
    } catch (cause) {
      const error = new UnavailableError("The operation was not sent, because an earlier request of the batch failed.", { cause });
      return new Map(requests.flat().map((call) => [call, error]));
    }
  }
}

/**
 * A request has each key only once, so that retrying any of its lines keeps the operations on that key in order. Puts that add
 * a sibling have requests of their own, because they use another path.
 * @param {KeyCall[]} calls
 * @param {number} maxBytes
 */
function splitIntoRequests(calls, maxBytes) {
  /** @type {{calls: KeyCall[], bytes: number, addsSiblings: boolean}[]} */
  const requests = [];
  /** @type {Map<string, number>} */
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
