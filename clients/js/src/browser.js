// The entry point for browsers, and for other runtimes that have fetch.

import { Client } from "./client.js";
import { proxyAdvice } from "./encoding.js";

/** @import * as api from "./api.js" */
/** @import { Transport } from "./internal.js" */

export * from "./errors.js";

/** @type {Transport} */
const transport = {
  resends: true, // A browser repeats even a POST if a reused connection breaks.
  resolvesDots: true,
  decompresses: true,
  async send(endpoint, { method, target, headers, body, scope: { signal }, onSent }) {
    onSent(); // A browser hides why a request has failed.
    const url = endpoint.origin + target;
    const response = await fetch(url, { method, headers, body, signal, cache: "no-store", redirect: "error" }).catch((cause) => {
      throw new Error(`${cause?.message} (check that the node is up, and that its --cors-origin names this page${proxyAdvice(target)})`, { cause });
    });
    const reader = response.body?.getReader();
    const read = async () => reader?.read() ?? { done: true, value: undefined };
    return {
      status: response.status,
      header: (name) => response.headers.get(name) ?? undefined,
      headerNames: () => response.headers.keys(),
      read,
      async consume(onChunk) {
        for (let next = await read(); next.value; next = await read()) onChunk(next.value);
      },
    };
  },
};

/** @type {typeof api.createClient} */
export function createClient(options = {}) {
  if (options.tls) throw new TypeError('The option "tls" needs Node.js. A browser uses its own certificates.');
  return new Client(options, transport);
}
