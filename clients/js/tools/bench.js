// Compares the CPU time of the client with that of bare node:http. The arguments are the URLs of a running cluster.

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { randomBytes, randomUUID } from "node:crypto";
import http from "node:http";
import { argv, cpuUsage, version } from "node:process";
import { createClient } from "../src/node.js";

/** @typedef {{method: string, size: number, concurrency: number, calls: number}} Workload */

const WARM_UP_ROUNDS = 10;
const ROUNDS = 15;
const TTL = 600_000;
/** @type {Workload[]} */
const WORKLOADS = [
  { method: "GET", size: 100, concurrency: 1, calls: 640 },
  { method: "GET", size: 100, concurrency: 32, calls: 640 },
  { method: "GET", size: 500_000, concurrency: 1, calls: 40 },
  { method: "PUT", size: 100, concurrency: 1, calls: 200 },
  { method: "PUT", size: 500_000, concurrency: 1, calls: 10 },
];

const endpoints = argv.length > 2 ? argv.slice(2) : [8098, 8108, 8118].map((port) => `http://127.0.0.1:${port}`);
const bucketName = `bench-${randomUUID()}`;
const bucket = createClient({ endpoints }).bucket(bucketName);
const agent = new http.Agent({ keepAlive: true });
let bareRequests = 0;

/**
 * Sends a request to the next endpoint, and collects the body of the response.
 * @param {string} method
 * @param {string} key
 * @param {Uint8Array} [body]
 * @returns {Promise<Uint8Array>}
 */
function sendBare(method, key, body) {
  const url = `${endpoints[bareRequests++ % endpoints.length]}/v1/buckets/${bucketName}/keys/${key}`;
  const headers = body && { "Content-Type": "application/octet-stream", "X-Cartwheel-Expires": `+${TTL}ms` };
  return new Promise((resolve, reject) => {
    const request = http.request(url, { method, headers, agent }, (response) => {
      /** @type {Buffer[]} */
      const chunks = [];
      if (response.statusCode !== (body ? 204 : 200)) reject(new Error(`${method} ${url} returned ${response.statusCode}.`));
      response.on("data", (chunk) => chunks.push(chunk)).on("error", reject);
      response.on("end", () => resolve(Buffer.concat(chunks)));
    });
    request.on("error", reject).end(body);
  });
}

/**
 * Returns one call of the workload, with the client and with node:http. Each PUT writes a new key.
 * @param {Workload} workload
 */
async function prepare({ method, size }) {
  const value = new Uint8Array(randomBytes(size));
  if (method === "PUT") return [() => bucket.put(randomUUID(), value, { ttl: TTL }), () => sendBare("PUT", randomUUID(), value)];
  await bucket.put("value", value, { ttl: TTL, w: "all" });
  assert.deepEqual(await bucket.get("value"), value);
  return [() => bucket.get("value"), () => sendBare("GET", "value")];
}

/**
 * Returns the microseconds of user and system CPU time per call, in all threads of this process.
 * @param {Workload} workload
 * @param {() => Promise<unknown>} call
 */
async function measure({ calls, concurrency }, call) {
  const start = cpuUsage();
  const work = async () => {
    for (let i = 0; i < calls / concurrency; i++) await call();
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  const { user, system } = cpuUsage(start);
  return (user + system) / calls;
}

console.log(`Median CPU time per call in ${ROUNDS} interleaved rounds, with Node.js ${version}\n`);
console.log("| Call | Bytes | At once | Client | `node:http` | Ratio |\n|---|---|---|---|---|---|");
for (const workload of WORKLOADS) {
  const calls = await prepare(workload);
  /** @type {number[][]} */
  const samples = [[], []];
  for (let round = 0; round < WARM_UP_ROUNDS + ROUNDS; round++) {
    for (const i of round % 2 ? [0, 1] : [1, 0]) samples[i].push(await measure(workload, calls[i]));
  }
  const [client, bare] = samples.map((times) => times.slice(WARM_UP_ROUNDS).sort((a, b) => a - b)[ROUNDS >> 1]);
  const { method, size, concurrency } = workload;
  console.log(`| ${method} | ${size} | ${concurrency} | ${client.toFixed(0)} µs | ${bare.toFixed(0)} µs | ${(client / bare).toFixed(2)} |`);
}
