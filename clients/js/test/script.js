// A server that follows a script, and the steps of such scripts.

import { once } from "node:events";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { mock } from "node:test";
import * as node from "../src/node.js";
import { simulateClock } from "./helpers.js";

mock.method(Math, "random", () => -1); // Every backoff is then zero, so a retry does not wait for the clock.

export const respond = (status, body, headers) => (response) => response.writeHead(status, { "X-Cartwheel-Receipt": "n=3", ...headers }).end(body);
export const lines = (...objects) => respond(200, objects.map((object) => `${JSON.stringify(object)}\n`).join(""));
export const drop = (response) => response.destroy();
export const stored = respond(204, "", { "X-Cartwheel-Version": "9007199254740993" });
export const withCode = (code) => ({ "X-Cartwheel-Error-Code": code });
export const missing = respond(404, '{"code":"not_found","error":"not found"}', { "X-Cartwheel-Context": "none" });
export const plainText = (body, headers) => respond(200, body, { "Content-Type": "text/plain", ...headers });
export const notReady = respond(503, "this node is not ready", withCode("not_ready"));
export const found = respond(200, '{"context":"seen"}', { "X-Cartwheel-Context": "seen" });
export const notApplied = respond(503, "no majority", { "X-Cartwheel-Outcome": "not-applied" });
export const conditionFailed = respond(412, "precondition failed", { "X-Cartwheel-Outcome": "not-applied" });
export const loginPage = (response) => response.end("{}");

/**
 * Starts a server that takes one step of the script for each request. Its endpoints differ in their path. The client's clock
 * stands still unless the test moves it, so a slow machine causes no timeout, probe or speculative retry.
 */
export async function setUp(t, script, { createClient = node.createClient, ...options } = {}) {
  const clock = { now: 1 };
  const advance = simulateClock(t, clock);
  const requests = [];
  const server = createServer({ keepAliveTimeout: 0, requestTimeout: 0 }, async (request, response) => {
    const body = await text(request);
    const { pathname, searchParams } = new URL(request.url, "http://127.0.0.1");
    const step = script[requests.length] ?? drop;
    const params = Object.fromEntries(searchParams);
    requests.push({ method: request.method, endpoint: pathname[1], path: pathname.slice(2), params, body, ...request.headers });
    step(response, requests);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const endpoints = ["a", "b", "c"].map((name) => `http://127.0.0.1:${server.address().port}/${name}`);
  const warnings = [];
  const db = createClient({ endpoints, retries: 1, timeout: 60_000, onWarning: (message) => warnings.push(message), ...options });
  t.after(() => {
    db.close();
    server.close();
    server.closeAllConnections();
  });
  return { db, bucket: db.bucket("b"), server, clock, advance, warnings, sent: (field) => requests.map((request) => request[field]) };
}
