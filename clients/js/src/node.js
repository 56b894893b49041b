// The entry point for Node.js. Unlike fetch, node:http accepts TLS settings, leaves paths unchanged, and shows whether a
// request was sent.

import { Buffer } from "node:buffer";
import http from "node:http";
import https from "node:https";
import { Client } from "./client.js";

/** @import * as api from "./api.js" */
/** @import { Transport } from "./internal.js" */

export * from "./errors.js";

// The pool closes an idle connection before a node does.
const POOL = { keepAlive: true, timeout: 60_000 };

/** @type {typeof api.createClient} */
export function createClient(options = {}) {
  return new Client(options, createTransport(options.tls));
}

/**
 * @param {api.ClientOptions["tls"]} tls
 * @returns {Transport}
 */
function createTransport(tls = {}) {
  const [ca, cert, key] = [tls.ca, tls.cert, tls.key].map((pem) => pem && Buffer.from(pem));
  const plain = { library: http, readyEvent: "connect" };
  const secure = { library: https, readyEvent: "secureConnect" };
  /** @type {Map<string, http.Agent>} Each origin has its own pool. */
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
