// Counters, sets and maps.

import { CALL_OPTIONS, WRITE_OPTIONS, checkInteger, checkOptions } from "./arguments.js";
import { CartwheelError, RequestError } from "./errors.js";
import { deleteOperation, getOperation, updateOperation } from "./operations.js";
import { RIAK_COUNTER_TYPE } from "./response.js";
import { Entry, storedValues } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { Params, Route } from "./internal.js" */
/** @import { RemoteBucket } from "./remote.js" */

const OPERATION_OPTIONS = ["ttl", ...WRITE_OPTIONS, ...CALL_OPTIONS];

/** @template T */
class DataType {
  #remote;
  #key;
  #route;

  /**
   * @param {RemoteBucket} remote
   * @param {string} key
   * @param {Route} [route]
   */
  constructor(remote, key, route = "datatypes") {
    this.#remote = remote;
    this.#key = key;
    this.#route = route;
  }

  /** @type {api.DataType<T>["fetch"]} */
  async fetch(options = {}) {
    checkOptions(options, CALL_OPTIONS);
    return new Entry(this.#key, await this.#read(options));
  }

  /** @type {api.DataType<T>["delete"]} */
  async delete(options = {}) {
    checkOptions(options, [...WRITE_OPTIONS, ...CALL_OPTIONS]);
    const { status } = await this.#remote.run(deleteOperation(this.#key, options), options);
    return status !== 404;
  }

  /**
   * @protected
   * @param {unknown} update
   * @param {api.OperationOptions} options
   * @param {Params} [params]
   */
  apply(update, options, params) {
    checkOptions(options, OPERATION_OPTIONS);
    return this.#remote.run(updateOperation(this.#key, update, options, this.#route), options, params);
  }

  /**
   * Sends a removal with a context, so that a retry spares later additions, and a missing element is no error.
   * @protected
   * @param {unknown} update
   * @param {api.OperationOptions} options
   */
  async applyRemoval(update, options) {
    checkOptions(options, OPERATION_OPTIONS);
    const context = options.context ?? (await this.#read(this.#remote.optionsBeforeRemoval(options))).context;
    if (context) await this.apply(update, { ...options, context }); // Only a missing value has no context.
  }

  /** @param {api.CallOptions} options */
  #read(options) {
    return this.#remote.run(getOperation(this.#key, this.#route), options);
  }
}

/**
 * @extends {DataType<api.Integer>}
 * @implements {api.Counter}
 */
export class Counter extends DataType {
  #isRiakCounter;
  #riakBucket;

  /**
   * @param {RemoteBucket} remote
   * @param {string} key
   * @param {RemoteBucket} [riakBucket] The bucket in which a read that finds nothing looks for Riak's counter.
   */
  constructor(remote, key, riakBucket) {
    const isRiakCounter = remote.type === "default";
    super(remote, key, isRiakCounter ? "counters" : "datatypes");
    this.#isRiakCounter = isRiakCounter;
    this.#riakBucket = riakBucket;
  }

  /** @type {api.Counter["fetch"]} */
  async fetch(options = {}) {
    const entry = await super.fetch(options);
    const bucket = this.#riakBucket;
    if (!entry.exists && bucket && (await hasRiakCounter(bucket, entry.key, options))) {
      const advice = 'Pass type: "default" to use it, or type: "counters" to use a new counter.';
      throw new RequestError(`${bucket.name}/${entry.key} is one of Riak's counters. ${advice}`, { code: "wrong_data_type" });
    }

    // A browser reads such a key in a batch, which has only the internal state of Riak's counter.
    if (ArrayBuffer.isView(entry.value)) throw new TypeError('A browser cannot read "." or ".." as one of Riak\'s counters.');
    return entry;
  }

  /** @type {api.Counter["get"]} */
  async get(options = {}) {
    const { value = 0 } = await this.fetch(options);
    return value;
  }

  /** @type {api.Counter["increment"]} */
  async increment(amount = 1, options = {}) {
    checkInteger("amount", amount);
    const { value } = this.#isRiakCounter
      ? await this.apply(amount, options, { returnvalue: true })
      : await this.apply({ increment: amount }, options, { returnbody: true });
    return /** @type {api.Integer | undefined} */ (value);
  }
}

/**
 * @extends {DataType<string[]>}
 * @implements {api.StringSet}
 */
export class StringSet extends DataType {
  /** @type {api.StringSet["get"]} */
  async get(options = {}) {
    const { value = [] } = await this.fetch(options);
    return value;
  }

  /** @type {api.StringSet["add"]} */
  async add(elements, options = {}) {
    const list = toList(elements);
    if (list.length > 0) await this.apply({ add_all: list }, options);
  }

  /** @type {api.StringSet["remove"]} */
  async remove(elements, options = {}) {
    const list = toList(elements);
    if (list.length > 0) await this.applyRemoval({ remove_all: list }, options);
  }
}

/**
 * @extends {DataType<api.Fields>}
 * @implements {api.FieldMap}
 */
export class FieldMap extends DataType {
  /** @type {api.FieldMap["get"]} */
  async get(options = {}) {
    const { value = {} } = await this.fetch(options);
    return value;
  }

  /** @type {api.FieldMap["update"]} */
  async update(changes, options = {}) {
    await this.apply(toMapUpdate(changes), options);
  }

  /** @type {api.FieldMap["remove"]} */
  async remove(fields, options = {}) {
    const list = toList(fields);
    if (list.length > 0) await this.applyRemoval({ remove: list }, options);
  }
}

/**
 * @param {RemoteBucket} bucket
 * @param {string} key
 * @param {api.CallOptions} options
 */
async function hasRiakCounter(bucket, key, options) {
  try {
    const result = await bucket.run(getOperation(key, "counters"), options);
    return storedValues(result).some(({ content_type }) => content_type === RIAK_COUNTER_TYPE);
  } catch (error) {
    // The key has another kind of value, its bucket cannot have counters, or the token does not cover that bucket.
    if (error instanceof CartwheelError && [403, 409].includes(error.httpStatus ?? 0)) return false;
    throw error;
  }
}

/** @param {string | Iterable<string>} strings */
function toList(strings) {
  return typeof strings === "string" ? [strings] : [...strings];
}

/** @param {api.FieldChanges} changes */
function toMapUpdate(changes) {
  const updates = Object.entries(changes).map(([field, change]) => [field, toFieldUpdate(field, change)]);
  return { update: Object.fromEntries(updates) };
}

/**
 * @param {string} field
 * @param {any} change Its type depends on the field's suffix. The server rejects the mistakes that this function lets pass.
 * @returns {unknown}
 */
function toFieldUpdate(field, change) {
  if (field.endsWith("_map")) return toMapUpdate(change);
  if (field.endsWith("_flag") && typeof change === "boolean") return change ? "enable" : "disable";
  if (field.endsWith("_set")) {
    checkOptions(change, ["add", "remove"]);
    return { remove_all: toList(change.remove ?? []), add_all: toList(change.add ?? []) };
  }
  if (field.endsWith("_counter")) checkInteger(`amount for ${field}`, change);
  return change;
}
