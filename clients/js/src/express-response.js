// Holds back the HTTP response of an Express request, so that the visitor cannot take a failed write of the session for a success.
// express-session sets the status before its automatic write has finished, so only a closed connection can report such a failure.

/** @import { ServerResponse } from "node:http" */

export class SessionEndedError extends Error {}

/**
 * Returns a request's HTTP response, unless that response has ended. A WebSocket has none.
 * @param {unknown} request
 * @returns {ServerResponse | undefined}
 */
export function openResponseOf(request) {
  const response = Object(request).res;
  return response?.cork && !response.writableEnded && !response.destroyed ? response : undefined;
}

/**
 * Holds back a request's response during a write, and closes the connection if an automatic write fails.
 * @param {unknown} request
 * @param {Promise<void>} write
 * @param {Function} [callback] Receives the write's error. A write without a callback counts as automatic.
 */
export async function holdResponse(request, write, callback) {
  const response = openResponseOf(request);
  if (!response) return write;

  // If the response is being streamed, only the name of express-session's callback reveals an automatic write.
  const mayBeAutomatic = !response.headersSent || ["onsave", "ondestroy"].includes(callback?.name ?? "");
  const held = callback ? undefined : holdEnd(response);
  response.cork();
  try {
    await write;
  } catch (error) {
    const isAutomatic = !callback || (mayBeAutomatic && response.headersSent && !response.writableEnded);
    if (isAutomatic && error instanceof SessionEndedError) return; // The end of the session would have discarded the changes anyway.
    if (isAutomatic) response.destroy();
    throw error;
  } finally {
    if (openResponseOf(request)) response.uncork();
    held?.release();
  }
}

/**
 * Postpones the end of a response, which would otherwise send the corked data.
 * @param {ServerResponse} response
 */
function holdEnd(response) {
  const { end } = response;
  /** @type {(() => void)[] | undefined} */
  let postponed = [];

  response.end = (/** @type {unknown[]} */ ...args) => {
    const finish = () => Reflect.apply(end, response, args);
    if (!postponed) return finish();

    if (!response.headersSent) response.writeHead(response.statusCode);
    postponed.push(finish);
    return response;
  };

  return {
    release() {
      const calls = postponed ?? [];
      postponed = undefined;
      for (const finish of calls) finish();
    },
  };
}
