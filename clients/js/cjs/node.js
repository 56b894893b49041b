// Code generated from src/node.js by "npm run generate". DO NOT EDIT.
"use strict";
const { Buffer } = require("node:buffer");
const http = require("node:http");
const https = require("node:https");
const { Client } = require("./client.js");
const POOL = { keepAlive: true, timeout: 60_000 };
function createClient(options = {}) {
  return new Client(options, createTransport(options.tls));
}
function createTransport(tls = {}) {
  const [ca, cert, key] = [tls.ca, tls.cert, tls.key].map((pem) => pem && Buffer.from(pem));
  const plain = { library: http, readyEvent: "connect" };
  const secure = { library: https, readyEvent: "secureConnect" };
  const pools = new Map();
  return {
    resends: false,
    resolvesDots: false,
    send(endpoint, { method, target, headers, body, signal, isBackground, onSent }) {
      const { library, readyEvent } = endpoint.protocol === "https:" ? secure : plain;
      const pool = pools.get(endpoint.origin) ?? new library.Agent(POOL);
      pools.set(endpoint.origin, pool);
      return new Promise((resolve, reject) => {
        const request = library.request(endpoint, { method, path: target, headers, agent: pool, ca, cert, key });
        signal.addEventListener("abort", () => request.destroy());
        request.on("error", reject);
        request.on("socket", (socket) => {
          if (isBackground) socket.unref(); // The pool undoes this when it reuses the socket.
          if (socket.connecting) socket.once(readyEvent, onSent);
          else if (!socket.destroyed) onSent();
        });
        request.on("response", (response) => {
          const chunks = response[Symbol.asyncIterator]();
          resolve({
            status: response.statusCode ?? 0,
            header: (name) => response.headers[name]?.toString(),
            read: () => chunks.next(),
          });
        });
        request.end(body);
      });
    },
    closeIdle({ origin }) {
      for (const socket of Object.values(pools.get(origin)?.freeSockets ?? {}).flat()) socket?.destroy();
    },
    close() {
      pools.forEach((pool) => pool.destroy());
    },
  };
}
module.exports = { ...require("./errors.js"), createClient };
