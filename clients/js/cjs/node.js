// Code generated from src/node.js by "npm run generate". DO NOT EDIT.
"use strict";
const { Buffer } = require("node:buffer");
const http = require("node:http");
const https = require("node:https");
const { urlToHttpOptions } = require("node:url");
const { Client } = require("./client.js");
const POOL = { keepAlive: true, timeout: 60_000 };
const MAX_HEADER_BYTES = 512 * 1024; // The metadata of a value alone can have 64 KiB.
function createClient(options = {}) {
  return new Client(options, createTransport(options.tls));
}
function createTransport(tls = {}) {
  const credentials = { ca: copyPem(tls.ca), cert: copyPem(tls.cert), key: copyPem(tls.key) };
  const pools = new Map();
  return {
    resends: false,
    resolvesDots: false,
    decompresses: false,
    send(endpoint, { method, target, headers, body, scope, isBackground, onSent }) {
      const { origin } = endpoint;
      const pool = pools.get(origin) ?? createPool(endpoint, credentials);
      pools.set(origin, pool);
      const { library, readyEvent, agent, host, port } = pool;
      const fields = { "Cache-Control": "no-cache, no-store", ...headers };
      return new Promise((resolve, reject) => {
        const request = library.request({ host, port, method, path: target, headers: fields, agent, maxHeaderSize: MAX_HEADER_BYTES });
        scope.onAbort = () => request.destroy();
        request.on("error", reject);
        request.on("socket", (socket) => {
          if (isBackground) socket.unref(); // The pool undoes this when it reuses the socket.
          if (socket.connecting) socket.once(readyEvent, onSent);
          else if (!socket.destroyed) onSent();
        });
        request.on("response", (response) => resolve(toWireResponse(response)));
        request.end(body);
      });
    },
    closeIdle({ origin }) {
      for (const socket of Object.values(pools.get(origin)?.agent.freeSockets ?? {}).flat()) socket?.destroy();
    },
    close() {
      pools.forEach(({ agent }) => agent.destroy());
    },
  };
}
function copyPem(pem) {
  return pem ? [pem].flat().map((item) => Buffer.from(item)) : undefined;
}
function createPool(endpoint, credentials) {
  const { hostname: host, port } = urlToHttpOptions(endpoint);
  if (endpoint.protocol === "http:") return { host, port, library: http, readyEvent: "connect", agent: new http.Agent(POOL) };
  return { host, port, library: https, readyEvent: "secureConnect", agent: new https.Agent({ ...POOL, ...credentials }) };
}
function toWireResponse(response) {
  const { headers } = response;
  let chunks;
  return {
    status: response.statusCode ?? 0,
    header: (name) => headers[name]?.toString(),
    headerNames: () => Object.keys(headers),
    read: () => (chunks ??= response[Symbol.asyncIterator]()).next(),
    consume: (onChunk) =>
      new Promise((resolve, reject) => {
        const fail = () => reject(new Error("the connection closed before the end of the response"));
        if (response.destroyed) fail();
        response.on("data", onChunk).on("end", resolve).on("error", reject);
        response.on("close", () => response.readableEnded || fail());
      }),
  };
}
module.exports = { ...require("./errors.js"), createClient };
