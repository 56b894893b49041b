// Code generated from src/bucket.js by "npm run generate". DO NOT EDIT.
"use strict";
const { CALL_OPTIONS, DELETE_OPTIONS, PUT_OPTIONS, checkOptions } = require("./arguments.js");
const { Batch } = require("./batch.js");
const { parseVersion } = require("./call.js");
const { unescapeName } = require("./encoding.js");
const { ConditionError, UnavailableError, UnknownOutcomeError } = require("./errors.js");
const { Feed } = require("./feed.js");
const { CONTEXT_READS, contextToOverwrite, deleteOperation, needsContext, needsNewContext, putOperation } = require("./operations.js");
const { allowsWeakerRead } = require("./overload.js");
const { indexListing, keyListing, readPages } = require("./pages.js");
const { backoff, sleep } = require("./timing.js");
const { Entry } = require("./values.js");
const MAX_UPDATE_CONFLICTS = 100;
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
    return new Entry(key, await this.#remote.read(key, options), this.#merge);
  }
  async put(key, value, options = {}) {
    checkOptions(options, [...PUT_OPTIONS, ...CALL_OPTIONS]);
    const operation = putOperation(key, value, options);
    const readsContext = needsContext(operation);
    for (let retries = 0; ; retries++) {
      if (readsContext) operation.context = await this.#readContext(key, options);
      try {
        const { version } = await this.#remote.run(operation, options);
        return { version: parseVersion(version) };
      } catch (error) {
        if (!readsContext || !needsNewContext(error, retries)) throw error;
      }
      await sleep(backoff(retries), options.signal, this.#remote.cluster.closed);
    }
  }
  async delete(key, options = {}) {
    checkOptions(options, [...DELETE_OPTIONS, ...CALL_OPTIONS]);
    const operation = deleteOperation(key, options);
    if (operation.hasNewId && needsContext(operation)) {
      const read = await this.#remote.readContext(key, this.#remote.optionsBeforeRemoval(options));
      if (read.status === 404) return false;
      operation.context = contextToOverwrite(read);
    }
    const { status } = await this.#remote.run(operation, options);
    return status !== 404;
  }
  async update(key, change, options = {}) {
    checkOptions(options, ["ttl", ...CALL_OPTIONS]);
    const { ttl, ...callOptions } = options;
    for (let attempt = 1; ; attempt++) {
      const { value, context } = new Entry(key, await this.#remote.readForUpdate(key, callOptions), this.#merge);
      const newValue = await change(value);
      try {
        await this.put(key, newValue, { ...callOptions, ttl, context });
        return newValue;
      } catch (error) {
        if (error instanceof UnknownOutcomeError) {
          const message =
            `The update of ${this.#remote.name}/${key} may or may not have been applied. ` +
            "Another update could apply the change twice, so read the key and decide.";
          throw new UnknownOutcomeError(message, { cause: error, status: error.status, requestId: undefined });
        }
        if (!(error instanceof ConditionError) || attempt === MAX_UPDATE_CONFLICTS) throw error;
      }
      await sleep(backoff(attempt - 1), options.signal);
    }
  }
  async *keys(options = {}) {
    const listing = keyListing(this.#remote, options);
    for await (const key of readPages(this.#remote.cluster, listing, "keys")) yield unescapeName(key);
  }
  entries(options = {}) {
    return this.#listEntries(keyListing(this.#remote, options));
  }
  query(index, match, options = {}) {
    return this.#listEntries(indexListing(this.#remote, index, match, options));
  }
  batch() {
    return new Batch(this.#remote, this.#merge);
  }
  async *watch(options = {}) {
    for await (const line of new Feed(this.#remote, options).lines()) {
      if (line.cursor) yield { kind: "cursor", position: line.cursor, caughtUp: Boolean(line.caught_up), waiting: line.waiting };
      else yield this.#toListedEntry(line);
    }
  }
  async #readContext(key, options) {
    for (const quorums of CONTEXT_READS) {
      try {
        return contextToOverwrite(await this.#remote.readContext(key, { ...options, ...quorums }));
      } catch (error) {
        if (!(error instanceof UnavailableError && allowsWeakerRead(error))) throw error;
      }
    }
    return "";
  }
  async *#listEntries(listing) {
    listing.params.resolve = this.#remote.resolve;
    for await (const object of readPages(this.#remote.cluster, listing, "objects")) {
      if (object.status !== 404) yield this.#toListedEntry(object);
    }
  }
  #toListedEntry({ key = "", term, ...result }) {
    return new Entry(unescapeName(key), { ...result, term: term && unescapeName(term) }, this.#merge);
  }
}
module.exports = { Bucket };
