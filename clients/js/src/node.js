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
  const plain = { library: http, pool: new http.Agent(POOL), readyEvent: "connect" };
  const secure = { library: https, pool: new https.Agent(POOL), readyEvent: "secureConnect" };
  return {
    resends: false,
    resolvesDots: false,
    send(endpoint, { method, target, headers, body, signal, onSent }) {
      const { library, pool, readyEvent } = endpoint.protocol === "https:" ? secure : plain;
      return new Promise((resolve, reject) => {
        const request = library.request(endpoint, { method, path: target, headers, agent: pool, ca, cert, key });
        signal.addEventListener("abort", () => request.destroy());
        request.on("error", reject);
        request.on("socket", (socket) => {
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
    close() {
      plain.pool.destroy();
      secure.pool.destroy();
    },
  };
}
