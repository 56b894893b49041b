// Code generated from src/probe.js by "npm run generate". DO NOT EDIT.
"use strict";
const { Scope, setBackgroundTimeout } = require("./timing.js");
const PROBE_TIMEOUT = 1500;
const PROBE_GRACE = 500;
async function sendProbe({ transport, token, closed }, url) {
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
function isAddressTimeout(error) {
  return error instanceof AggregateError && error.errors.some((cause) => cause?.code === "ETIMEDOUT");
}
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
module.exports = { sendProbe, isAddressTimeout };
