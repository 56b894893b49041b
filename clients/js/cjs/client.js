// Code generated from src/client.js by "npm run generate". DO NOT EDIT.
"use strict";
const { QUORUM_OPTIONS, checkOptions } = require("./arguments.js");
const { Bucket } = require("./bucket.js");
const { Cluster } = require("./cluster.js");
const { Counter, FieldMap, StringSet } = require("./datatypes.js");
const { LeaseLostError } = require("./errors.js");
const { acquireLock } = require("./lock.js");
const { bucketListing } = require("./pages.js");
const { RemoteBucket } = require("./remote.js");
const { SessionTokens } = require("./session.js");
class Database {
  #cluster;
  #tokens;
  constructor(cluster, tokens) {
    this.#cluster = cluster;
    this.#tokens = tokens;
  }
  bucket(name, options = {}) {
    checkOptions(options, ["type", "merge", "resolve", ...QUORUM_OPTIONS]);
    const { merge, resolve, ...typeOptions } = options;
    const remote = this.#remote("default", name, typeOptions);
    remote.resolve = resolve;
    remote.hasMerge = merge !== undefined;
    return new Bucket(remote, merge);
  }
  buckets(options = {}) {
    return bucketListing(this.#cluster, options);
  }
  counter(bucket, key, options = {}) {
    const remote = this.#remote("counters", bucket, options);
    return new Counter(remote, key, remote.hasChosenType ? undefined : this.#remote("default", bucket, options));
  }
  set(bucket, key, options = {}) {
    return new StringSet(this.#remote("sets", bucket, options), key);
  }
  map(bucket, key, options = {}) {
    return new FieldMap(this.#remote("maps", bucket, options), key);
  }
  async acquire(bucket, key, options = {}) {
    checkOptions(options, ["type", "ttl", "wait", "signal"]);
    const remote = this.#remote("consistent", bucket, { type: options.type, consistency: "linearizable" });
    remote.isUrgent = true; // The holder's own requests must not delay its renewals.
    return acquireLock(remote, key, options);
  }
  async lock(bucket, key, work, options = {}) {
    if (typeof work !== "function") throw new TypeError("The third argument of lock() must be a function. The options come last.");
    const lease = await this.acquire(bucket, key, options);
    let workSucceeded = false;
    try {
      const result = await work(lease);
      workSucceeded = true;
      return result;
    } finally {
      await lease.release().catch((error) => {
        if (workSucceeded && error instanceof LeaseLostError) throw error;
        this.#cluster.warn(`Could not release the lock ${bucket}/${key}, which expires by itself. ${error}`);
      });
    }
  }
  #remote(defaultType, name, options) {
    checkOptions(options, ["type", ...QUORUM_OPTIONS]);
    const { type = defaultType, ...quorums } = options;
    const remote = new RemoteBucket(this.#cluster, this.#tokens, type, name, quorums);
    remote.hasChosenType = options.type !== undefined;
    return remote;
  }
}
class Session extends Database {
  #tokens;
  constructor(cluster, tokens) {
    super(cluster, tokens);
    this.#tokens = tokens;
  }
  export() {
    return this.#tokens.export();
  }
}
class Client extends Database {
  #cluster;
  constructor(options, transport) {
    const cluster = new Cluster(options, transport);
    super(cluster);
    this.#cluster = cluster;
  }
  session(exported) {
    return new Session(this.#cluster, new SessionTokens(exported));
  }
  close() {
    this.#cluster.close();
  }
}
module.exports = { Client };
