// Code generated from src/datatypes.js by "npm run generate". DO NOT EDIT.
"use strict";
const { CALL_OPTIONS, WRITE_OPTIONS, checkInteger, checkOptions } = require("./arguments.js");
const { CartwheelError } = require("./errors.js");
const { deleteOperation, getOperation, updateOperation } = require("./operations.js");
const { Entry } = require("./values.js");
const OPERATION_OPTIONS = ["ttl", ...WRITE_OPTIONS, ...CALL_OPTIONS];
class DataType {
  #remote;
  #key;
  constructor(remote, key) {
    this.#remote = remote;
    this.#key = key;
  }
  async fetch(options = {}) {
    checkOptions(options, CALL_OPTIONS);
    return new Entry(this.#key, await this.#read(options));
  }
  async delete(options = {}) {
    checkOptions(options, [...WRITE_OPTIONS, ...CALL_OPTIONS]);
    const context = await this.#contextForRemoval(options);
    if (context === null) return false;
    const { status } = await this.#remote.run(deleteOperation(this.#key, { ...options, context }), options);
    return status !== 404;
  }
  apply(update, options, params) {
    checkOptions(options, OPERATION_OPTIONS);
    return this.#remote.run(updateOperation(this.#key, update, options), options, params);
  }
  async applyRemoval(update, options) {
    checkOptions(options, OPERATION_OPTIONS);
    const context = await this.#contextForRemoval(options);
    if (context) await this.apply(update, { ...options, context });
  }
  async #contextForRemoval(options) {
    if (options.context !== undefined) return options.context;
    const read = await this.#read(this.#remote.optionsBeforeRemoval(options));
    return read.status === 404 ? null : read.context;
  }
  #read(options) {
    return this.#remote.run({ ...getOperation(this.#key), isTyped: true }, options);
  }
}
class Counter extends DataType {
  async get(options = {}) {
    const { value = 0 } = await this.fetch(options);
    return value;
  }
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
class StringSet extends DataType {
  async get(options = {}) {
    const { value = [] } = await this.fetch(options);
    return value;
  }
  async add(elements, options = {}) {
    const list = toList(elements);
    if (list.length > 0) await this.apply({ add_all: list }, options);
  }
  async remove(elements, options = {}) {
    const list = toList(elements);
    if (list.length > 0) await this.applyRemoval({ remove_all: list }, options);
  }
}
class FieldMap extends DataType {
  async get(options = {}) {
    const { value = {} } = await this.fetch(options);
    return value;
  }
  async update(changes, options = {}) {
    await this.apply(toMapUpdate(changes), options);
  }
  async remove(fields, options = {}) {
    const list = toList(fields);
    if (list.length > 0) await this.applyRemoval({ remove: list }, options);
  }
}
function toList(strings) {
  return typeof strings === "string" ? [strings] : [...strings];
}
function toMapUpdate(changes) {
  const updates = Object.entries(changes).map(([field, change]) => [field, toFieldUpdate(field, change)]);
  return { update: Object.fromEntries(updates) };
}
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
module.exports = { Counter, StringSet, FieldMap };
