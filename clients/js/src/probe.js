import { Scope, setBackgroundTimeout } from "./timing.js";

/** @import { Cluster } from "./cluster.js" */
/** @import { Transport, WireRequest, WireResponse } from "./internal.js" */
/** @typedef {{responded: boolean, succeeded: boolean, timedOut: boolean}} Probe */

const PROBE_TIMEOUT = 1500;
// This last part of the timeout has its own timer. Otherwise a pause of the client could use up the whole timeout, and a healthy
// endpoint would count as unresponsive.
const PROBE_GRACE = 500;

/**
 * Sends GET /ping, without keeping the process alive. It never throws.
 * @param {Cluster} cluster
 * @param {URL} url
 * @returns {Promise<Probe>}
 */
export async function sendProbe({ transport, token, closed }, url) {
  const scope = new Scope(closed);
  let timer = setBackgroundTimeout(() => {
    timer = setBackgroundTimeout(() => scope.abort(), PROBE_GRACE);
  }, PROBE_TIMEOUT - PROBE_GRACE);
  try {
    const response = await sendUntilConnected(transport, url, {
      method: "GET",
      target: `${url.pathname.replace(/\/$/, "")}/ping`,
      headers: token ? { Authorization: `Bearer ${token}` } : {},
      scope,
      isBackground: true,
      onSent() {},
    });
    await response.consume(() => {}); // The connection can then be reused.
    return { responded: true, succeeded: response.status < 500, timedOut: false };
  } catch {
    transport.closeIdle?.(url); // The next probe must not take another dead connection.
    return { responded: false, succeeded: false, timedOut: scope.isAborted };
  } finally {
    clearTimeout(timer);
    scope.detach();
  }
}

/**
 * Reports whether connecting has failed after a timeout at one of a host's addresses. Node.js gives
 * each address but the last only a fraction of a second, even if the last one then fails at once.
 * @param {unknown} error
 * @returns {boolean}
 */
export function isAddressTimeout(error) {
  return error instanceof AggregateError && error.errors.some((cause) => cause?.code === "ETIMEDOUT");
}

/**
 * Starts again after the timeout of an address, until the request is aborted.
 * @param {Transport} transport
 * @param {URL} url
 * @param {WireRequest} request
 * @returns {Promise<WireResponse>}
 */
async function sendUntilConnected(transport, url, request) {
  for (;;) {
    request.scope.throwIfAborted();
    try {
      return await transport.send(url, request);
    } catch (error) {
      if (!isAddressTimeout(error)) throw error;
    }
  }
}
