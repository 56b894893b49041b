// Code generated from src/remote.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkName } = require("./arguments.js");
const { Call, isSuccess } = require("./call.js");
const { escapeName, isDotSegment, toUtf8 } = require("./encoding.js");
const { KeyCall, attemptNumber, getOperation, quorumParams } = require("./operations.js");
const { readKeyResponse } = require("./response.js");
const { MAX_TOKENS_PER_REQUEST } = require("./session.js");
const { couldWrite, missedDefaultQuorum, toleratesStaleReads } = require("./stale-reads.js");
function typePath(type) {
  checkName("bucket type", type);
  return type === "default" ? "" : `/types/${escapeName(type)}`;
}
class RemoteBucket {
  #session;
  #quorums;
  isUrgent = false;
  resolve;
  constructor(cluster, session, type, name, quorums) {
    checkName("bucket name", name);
    this.cluster = cluster;
    this.type = type;
    this.name = name;
    this.path = `${typePath(type)}/buckets/${escapeName(name)}`;
    this.#session = session;
    this.#quorums = quorums;
  }
  run(operation, options, extraParams) {
    return this.#runCall(new KeyCall(this, operation), options, extraParams);
  }
  read(key, options) {
    const call = new KeyCall(this, getOperation(key));
    call.form = "raw";
    return this.#runCall(call, options);
  }
  async readForUpdate(key, options) {
    const read = new KeyCall(this, getOperation(key));
    read.form = "raw";
    try {
      return await this.#runCall(read, options);
    } catch (error) {
      const params = this.#params([read, new KeyCall(this, { op: "put", key })], options);
      if (!missedDefaultQuorum(error, params)) throw error;
      const properties = await this.#readProperties(options.signal).catch((cause) => {
        this.cluster.throwIfAborted(options.signal);
        throw Object.assign(error, { cause });
      });
      if (!toleratesStaleReads(properties, params)) throw error;
      if (!couldWrite(read.result, properties, params)) throw error;
    }
    return this.read(key, { ...options, r: 1 });
  }
  async #readProperties(signal) {
    const codec = {
      toRequest: () => ({ method: "GET", path: `${this.path}/props`, params: {} }),
      async readResults(exchange, _, results) {
        const head = await exchange.send();
        const body = head.status === 200 ? await exchange.readJson() : {};
        results.push({ ...head, props: body.props });
      },
    };
    const { props = {}, warning } = await this.cluster.run(new Call(`read the properties of ${this.name}`), codec, signal);
    this.cluster.warn(warning);
    return props;
  }
  optionsBeforeRemoval(options) {
    const { r, pr, consistency } = this.#quorumsFor(options);
    const hasChosen = pr !== undefined || consistency === "eventual" || ["1", "one"].includes(String(r));
    return hasChosen ? options : { ...options, pr: "quorum" };
  }
  readContext(key, options) {
    const call = new KeyCall(this, getOperation(key));
    if (!this.cluster.transport.hasPreflights) call.form = "context";
    return this.#runCall(call, options);
  }
  async #runCall(call, options, extraParams) {
    const replaced = this.#session ? await this.#attachTokens(call, options.signal) : [];
    const params = Object.assign(this.#params([call], options), extraParams);
    try {
      const result = await this.#send(call, params, options.signal);
      if (!result.needsJson) return result;
      call.restart();
      call.form = "json";
      return await this.#send(call, params, options.signal);
    } finally {
      this.#finish(call, replaced);
    }
  }
  async runBatch(calls, options) {
    const replaced = await Promise.all(calls.map((call) => this.#attachTokens(call, options.signal)));
    await this.cluster.runAll(calls, this.#batchCodec(this.#params(calls, options)), options.signal);
    calls.forEach((call, i) => this.#finish(call, replaced[i]));
  }
  #params(calls, options) {
    const operations = calls.map((call) => call.operation);
    const params = quorumParams(operations, this.#quorumsFor(options));
    if (this.resolve && operations.some(({ op }) => op === "get")) params.resolve = this.resolve;
    return params;
  }
  #quorumsFor(options) {
    const defaults = options.consistency ? {} : this.#quorums;
    const overrides = Object.entries(options).filter(([, value]) => value !== undefined);
    return overrides.length > 0 ? { ...defaults, ...Object.fromEntries(overrides) } : defaults;
  }
  #send(call, params, signal) {
    const needsBatch = this.cluster.transport.resolvesDots && isDotSegment(call.operation.key);
    return this.cluster.run(call, needsBatch ? this.#batchCodec(params) : this.#singleCodec(params), signal);
  }
  async #attachTokens(call, signal) {
    if (!this.#session) return [];
    const stored = this.#session.get(call.keyPath);
    call.tokens = [...stored];
    while (call.tokens.length > MAX_TOKENS_PER_REQUEST) {
      const read = new KeyCall(this, { op: "get", key: call.operation.key });
      read.tokens = call.tokens.splice(0, MAX_TOKENS_PER_REQUEST);
      const { session } = await this.#send(read, { r: 1 }, signal);
      call.tokens.push(String(session));
    }
    return stored;
  }
  #finish({ keyPath, result }, replaced) {
    this.cluster.warn(result.warning);
    if (result.session && result.status < 500 && result.status !== 400) this.#session?.replace(keyPath, replaced, result.session);
  }
  #singleCodec(params) {
    return {
      isUrgent: this.isUrgent,
      toRequest: ([call], attempt) => {
        if (call.form === "raw" && attempt > 1) call.form = "json";
        return call.toRequest(params, attemptNumber([call], attempt, this.cluster.transport.resends));
      },
      async readResults(exchange, [call], results) {
        const result = await readKeyResponse(exchange, call.form);
        if (!result.needsJson) checkSessionToken(call, result);
        results.push(result);
      },
    };
  }
  #batchCodec(params) {
    const { cluster } = this;
    return {
      isUrgent: this.isUrgent,
      toRequest: (calls, attempt) => ({
        method: "POST",
        path: `${this.path}/batch`,
        params,
        headers: {
          "Content-Type": "application/x-ndjson",
          "X-Cartwheel-Attempt": attemptNumber(calls, attempt, cluster.transport.resends),
        },
        body: toUtf8(calls.map((call) => call.toLine()).join("")),
      }),
      async readResults(exchange, calls, results) {
        const { warning, ...head } = await exchange.send();
        cluster.warn(warning);
        if (head.status !== 200) {
          if (isSuccess(head)) throw new Error(`the response with the status ${head.status} has no results`);
          results.push(...calls.map(() => head));
          return;
        }
        const remaining = [...calls];
        for await (const line of exchange.readLines()) {
          const call = remaining.shift();
          const isMalformedLine = line.key === undefined && line.status === 400;
          if (!call || (line.key !== call.operation.key && !isMalformedLine)) {
            throw new Error("the results do not match the operations of the batch");
          }
          checkSessionToken(call, line);
          results.push({ ...line, endpoint: head.endpoint });
        }
      },
    };
  }
}
function checkSessionToken(call, result) {
  if (call.tokens && isSuccess(result) && !result.session) {
    throw new Error("the response has no session token; upgrade the node, or check whether a proxy removes X-Cartwheel-Session");
  }
}
module.exports = { typePath, RemoteBucket };
