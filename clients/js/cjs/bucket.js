// Code generated from src/bucket.js by "npm run generate". DO NOT EDIT.
"use strict";
const { CALL_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS, checkOptions } = require("./arguments.js");
const { Batch } = require("./batch.js");
const { parseVersion } = require("./call.js");
const { Feed } = require("./feed.js");
const { deleteOperation, putOperation } = require("./operations.js");
const { countKeys, indexListing, keyListing } = require("./pages.js");
const { declareIndex, dropIndex, readProperties, setProperties } = require("./properties.js");
const { updateKey } = require("./update.js");
const { Entry, listedEntry } = require("./values.js");
class Bucket {
  #remote;
  #merge;
  constructor(remote, merge) {
    this.#remote = remote;
    this.#merge = merge;
  }
  async get(key, options = {}) {
    const entry = await this.fetch(key, options);
    return entry.value;
  }
  async fetch(key, options = {}) {
    checkOptions(options, CALL_OPTIONS);
    const rule = await this.#remote.readRule(options.signal);
    return new Entry(key, await this.#remote.read(key, options, rule), this.#merge);
  }
  async put(key, value, options = {}) {
    checkOptions(options, [...PUT_OPTIONS, ...CALL_OPTIONS]);
    const { version } = await this.#remote.run(putOperation(key, value, options), options);
    return { version: parseVersion(version) };
  }
  async delete(key, options = {}) {
    checkOptions(options, [...DELETE_OPTIONS, ...CALL_OPTIONS]);
    const { status } = await this.#remote.run(deleteOperation(key, options), options);
    return status !== 404;
  }
  async update(key, change, options = {}) {
    checkOptions(options, ["ttl", ...CALL_OPTIONS]);
    return updateKey(this.#remote, this.#merge, key, change, options);
  }
  keys(options = {}) {
    return keyListing(this.#remote, options).names();
  }
  entries(options = {}) {
    return keyListing(this.#remote, options).entries(this.#remote, this.#merge);
  }
  count(options = {}) {
    return countKeys(this.#remote, options);
  }
  query(index, match, options = {}) {
    return indexListing(this.#remote, index, match, options).entries(this.#remote, this.#merge);
  }
  queryKeys(index, match, options = {}) {
    return indexListing(this.#remote, index, match, options).names();
  }
  async declareIndex(name, pointers, options = {}) {
    checkOptions(options, ["signal"]);
    await declareIndex(this.#remote, name, pointers, options.signal);
  }
  async dropIndex(name, options = {}) {
    checkOptions(options, ["signal"]);
    await dropIndex(this.#remote, name, options.signal);
  }
  async properties(options = {}) {
    checkOptions(options, ["signal"]);
    return readProperties(this.#remote, options.signal);
  }
  async setProperties(properties, options = {}) {
    checkOptions(options, ["signal"]);
    await setProperties(this.#remote, properties, options.signal);
  }
  batch(/** @type {never[]} */ ...options) {
    if (options.length > 0) throw new TypeError("batch() has no options. Pass quorums to exec(), and a ttl to each operation.");
    return new Batch(this.#remote, this.#merge);
  }
  async *watch(options = {}) {
    for await (const line of new Feed(this.#remote, options).lines()) {
      if (line.cursor) yield { kind: "cursor", position: line.cursor, caughtUp: Boolean(line.caught_up), waiting: line.waiting };
      else yield listedEntry(line, this.#merge);
    }
  }
}
module.exports = { Bucket };
