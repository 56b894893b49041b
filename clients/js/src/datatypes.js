// Counters, sets and maps.

import { CALL_OPTIONS, WRITE_OPTIONS, checkInteger, checkOptions } from "./arguments.js";
import { CartwheelError } from "./errors.js";
import { deleteOperation, getOperation, updateOperation } from "./operations.js";
import { Entry } from "./values.js";

/** @import * as api from "./api.js" */
/** @import { Params } from "./internal.js" */
/** @import { RemoteBucket } from "./remote.js" */

const OPERATION_OPTIONS = ["ttl", ...WRITE_OPTIONS, ...CALL_OPTIONS];

/** @template T */
class DataType {
  #remote;
  #key;

  /**
   * @param {RemoteBucket} remote
   * @param {string} key
   */
  constructor(remote, key) {
    this.#remote = remote;
    this.#key = key;
  }

  /** @type {api.DataType<T>["fetch"]} */
  async fetch(options = {}) {
    checkOptions(options, CALL_OPTIONS);
    return new Entry(this.#key, await this.#read(options));
  }

  /** @type {api.DataType<T>["delete"]} */
  async delete(options = {}) {
    checkOptions(options, [...WRITE_OPTIONS, ...CALL_OPTIONS]);
    const context = await this.#contextForRemoval(options);
    if (context === null) return false;
    const { status } = await this.#remote.run(deleteOperation(this.#key, { ...options, context }), options);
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
    return this.#remote.run(updateOperation(this.#key, update, options), options, params);
  }

  /**
   * Sends a removal with a context, so that a retry spares later additions, and a missing element is no error.
   * @protected
   * @param {unknown} update
   * @param {api.OperationOptions} options
   */
  async applyRemoval(update, options) {
    checkOptions(options, OPERATION_OPTIONS);
    const context = await this.#contextForRemoval(options);
    if (context) await this.apply(update, { ...options, context });
  }

  /**
   * Returns null if there is nothing to remove, and undefined for a counter, which has no context.
   * @param {api.OperationOptions} options
   */
  async #contextForRemoval(options) {
    if (options.context !== undefined) return options.context;
    const read = await this.#read(this.#remote.optionsBeforeRemoval(options));
    return read.status === 404 ? null : read.context;
  }

  /** @param {api.CallOptions} options */
  #read(options) {
    return this.#remote.run({ ...getOperation(this.#key), isTyped: true }, options);
  }
}

/**
 * @extends {DataType<api.Integer>}
 * @implements {api.Counter}
 */
export class Counter extends DataType {
  /** @type {api.Counter["get"]} */
  async get(options = {}) {
    const { value = 0 } = await this.fetch(options);
    return value;
  }

  /** @type {api.Counter["increment"]} */
  async increment(amount = 1, options = {}) {
    checkInteger("amount", amount);
    const { value, receipt } = await this.apply({ increment: amount }, options, { returnbody: true });
    if (receipt?.includes("session=unsatisfied")) {
      throw new CartwheelError(
        "The increment was applied, so do not repeat it. The new value is unknown, because no reachable replica has the session's writes.",
      );
    }
    return /** @type {api.Integer | undefined} */ (value) ?? 0; // The counter may have expired or been deleted already.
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
