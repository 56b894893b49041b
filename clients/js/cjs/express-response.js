// Code generated from src/express-response.js by "npm run generate". DO NOT EDIT.
"use strict";
class SessionEndedError extends Error {}
function openResponseOf(request) {
  const response = Object(request).res;
  return response?.cork && !response.writableEnded && !response.destroyed ? response : undefined;
}
async function holdResponse(request, write, callback) {
  const response = openResponseOf(request);
  if (!response) return write;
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
function holdEnd(response) {
  const { end } = response;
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
module.exports = { SessionEndedError, openResponseOf, holdResponse };
