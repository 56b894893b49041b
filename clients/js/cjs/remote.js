// Code generated from src/remote.js by "npm run generate". DO NOT EDIT.
"use strict";
const { checkName } = require("./arguments.js");
const { isSuccess } = require("./call.js");
const { escapeName, isDotSegment, toUtf8 } = require("./encoding.js");
const { KeyCall, addsSibling, attemptNumber, getOperation, identifyWrites, quorumParams, replacesCurrent } = require("./operations.js");
const { readProperties } = require("./properties.js");
const { readKeyResponse } = require("./response.js");
const { MAX_TOKENS_PER_REQUEST } = require("./session.js");
const CONTEXT_READ = { r: 1, pr: 0 };
function typePath(type) {
  checkName("bucket type", type);
  return type === "default" ? "" : `/types/${escapeName(type)}`;
}
class RemoteBucket {
  #session;
  #quorums;
  isUrgent = false;
  resolve;
  hasMerge = false;
  hasChosenType = true;
  constructor(cluster, session, type, name, quorums) {
    checkName("bucket name", name);
    this.cluster = cluster;
    this.type = type;
    this.name = name;
    this.path = `${typePath(type)}/buckets/${escapeName(name)}`;
    this.#session = session;
    this.#quorums = quorums;
  }
  get hasSession() {
    return this.#session !== undefined;
  }
  async readRule(signal) {
    if (this.resolve || !this.hasMerge) return this.resolve;
    return (await this.isConsistent(signal)) ? undefined : "siblings";
  }
  async isConsistent(signal) {
    const known = this.cluster.consistentTypes;
    if (!known.has(this.type)) {
      const { consistent } = await readProperties(this, signal);
      known.set(this.type, consistent === true);
    }
    return known.get(this.type);
  }
  run(operation, options, extraParams) {
    return this.#runCall(new KeyCall(this, operation), options, extraParams);
  }
  read(key, options, resolve) {
    const call = new KeyCall(this, getOperation(key));
    call.form = "raw";
    return this.#runCall(call, options, { resolve });
  }
  optionsBeforeRemoval(options) {
    const { r, pr, consistency } = this.#quorumsFor(options);
    const hasChosen = pr !== undefined || consistency === "eventual" || ["1", "one"].includes(String(r));
    return hasChosen ? options : { ...options, pr: "quorum" };
  }
  async #runCall(call, options, extraParams) {
    const replaced = this.#session ? await this.#attachTokens(call, options.signal) : [];
    const params = Object.assign(this.#params([call], options), extraParams);
    identifyWrites([call], this.cluster.transport.resends);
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
    const { signal } = options;
    const replaced = this.#session ? await Promise.all(calls.map((call) => this.#attachTokens(call, signal))) : [];
    const params = this.#params(calls, options);
    if (calls.some(({ isWrite }) => !isWrite)) params.resolve = await this.readRule(signal);
    identifyWrites(calls, this.cluster.transport.resends);
    await this.cluster.runAll(calls, this.#batchCodec(params), signal);
    calls.forEach((call, i) => this.#finish(call, replaced[i] ?? []));
    await this.#readContextsForRepeats(calls, signal);
  }
  async #readContextsForRepeats(calls, signal) {
    const writes = calls.filter((call) => call.hasUnknownOutcome && replacesCurrent(call.operation));
    if (writes.length === 0) return;
    const reads = writes.map(({ operation }) => new KeyCall(this, getOperation(operation.key)));
    reads[0].form = "context";
    const codec = reads.length === 1 ? this.#codecFor(reads[0], CONTEXT_READ) : this.#batchCodec(CONTEXT_READ);
    if (!signal?.aborted) await this.cluster.runAll(reads, { ...codec, retries: 0 }, signal);
    for (const [i, write] of writes.entries()) {
      const { result } = reads[i];
      const fallback = write.operation.op === "put" ? "" : undefined;
      write.context = isSuccess(result) && result.context ? result.context : fallback;
    }
  }
  #params(calls, options) {
    const operations = calls.map((call) => call.operation);
    return quorumParams(operations, this.#quorumsFor(options));
  }
  #quorumsFor(options) {
    const defaults = options.consistency ? {} : this.#quorums;
    const overrides = Object.entries(options).filter(([, value]) => value !== undefined);
    return overrides.length > 0 ? { ...defaults, ...Object.fromEntries(overrides) } : defaults;
  }
  async #send(call, params, signal) {
    await this.cluster.runAll([call], this.#codecFor(call, params), signal);
    if (call.hasUnknownOutcome) await this.#readContextsForRepeats([call], signal);
    return this.cluster.resultOf(call, signal);
  }
  #codecFor({ operation }, params) {
    const needsBatch = this.cluster.transport.resolvesDots && isDotSegment(operation.key);
    return needsBatch ? this.#batchCodec(params) : this.#singleCodec(params);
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
  #finish(call, replaced) {
    const { result } = call;
    this.cluster.warn(result.warning);
    if (result.session && result.status < 500 && result.status !== 400) this.#session?.replace(call.keyPath, replaced, result.session);
  }
  #singleCodec(params) {
    const { transport } = this.cluster;
    return {
      isUrgent: this.isUrgent,
      toRequest: ([call], attempt) => {
        if (call.form === "raw" && attempt > 1) call.form = "json";
        return call.toRequest(params, attemptNumber([call], attempt, transport.resends));
      },
      async readResults(exchange, [call], results) {
        const result = await readKeyResponse(exchange, call, transport);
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
        path: `${addsSibling(calls[0].operation) ? "" : "/v1"}${this.path}/batch`,
        params: { ...params, inline_json: false },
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
        for await (const line of exchange.readLines()) {
          const call = calls.at(results.length);
          const isMalformedLine = line.key === undefined && line.status === 400;
          if (!call || (line.key !== call.operation.key && !isMalformedLine)) {
            throw new Error("the results do not match the operations of the batch");
          }
          checkSessionToken(call, line);
          line.endpoint = head.endpoint;
          results.push(line);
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
