// The live view of a bucket's change feed. It reads the feed with fetch, because an EventSource cannot send a token.

import { bucketPath, curlCommand, decodeJSON, errorMessage, recordWarning, urlVia } from "./api.js";
import { authHeaders, handleUnauthorized, session } from "./auth.js";
import { confirmAction } from "./confirm.js";
import { button, commandBox, errorText, h, table } from "./dom.js";
import { formatCount, formatTime, plural } from "./format.js";
import { entryName, entryOf } from "./listing.js";
import { scheduleRender } from "./state.js";

const MAX_ROWS = 50, MAX_LINE_LENGTH = 4 << 20, RETRY_MS = 1000;

/** After these statuses, and after those from 500 on, another request can succeed. */
const TEMPORARY_STATUSES = [0, 408, 421, 425, 429, 499];

/** An idle feed has a cursor every 10 seconds, so a longer silence means that the connection is dead. */
const SILENCE_MS = 25000;

/**
 * @typedef {object} Change
 * @property {number} number Counts the changes from 1.
 * @property {number} time The Date.now() at which the change arrived.
 * @property {string} key Percent-encoded.
 * @property {string} text
 *
 * @typedef {object} Feed
 * @property {string} path
 * @property {Change[]} changes The latest changes, newest first.
 * @property {string} since The last cursor, or "now".
 * @property {AbortController} [running] Set while the feed is followed.
 * @property {string} [command] The curl command for the latest request.
 * @property {string} [status]
 * @property {string} [error]
 * @property {boolean} [isOff]
 *
 * @typedef {{status: number, code?: string, error: string}} Failure The status is 0 if the node did not respond.
 */

/** @type {Feed} */
let feed;

function stop() {
  feed?.running?.abort();
  if (feed) feed.running = undefined;
  scheduleRender();
}

addEventListener("hashchange", stop); // A browser allows only a few connections to one node.

/** @type {(target: Feed, line: any) => void} Applies an event or a cursor. */
function applyLine(target, line) {
  if (line.cursor) {
    Object.assign(target, { since: line.cursor, status: line.waiting ? `The feed is waiting: ${line.waiting}` : "Watching for changes." });
    return;
  }
  recordWarning("GET", target.path, new Headers()); // An event refutes the warning that the bucket has no keys.
  const text = line.status === 404 ? "Deleted or expired" : line.siblings ? `Written, ${plural(line.siblings.length, "sibling")}` : "Written";
  target.changes.unshift({ number: (target.changes[0]?.number ?? 0) + 1, time: Date.now(), key: line.key, text });
  target.changes.splice(MAX_ROWS);
}

/** @type {(target: Feed, method: string, signal: AbortSignal) => Promise<Failure>} Reads one response to its end. */
async function readResponse(target, method, signal) {
  const connection = new AbortController(), giveUp = () => connection.abort(new Error("the node has stopped sending"));
  let timer = setTimeout(giveUp, SILENCE_MS);
  // All tabs share six connections to a node, so feeds in hidden tabs could block every other request.
  document.addEventListener("visibilitychange", () => document.hidden && connection.abort(), { signal: connection.signal });
  const url = `${target.path}?encoding=url&since=${encodeURIComponent(target.since)}`;
  target.command = curlCommand(method, url, { flags: "-sN" });
  try {
    const response = await fetch(urlVia(url),
      { method, headers: authHeaders(), cache: "no-store", redirect: "error", signal: AbortSignal.any([signal, connection.signal]) });
    recordWarning("GET", target.path, response.headers);
    if (!response.ok) {
      const { status } = response, data = new Uint8Array(await response.arrayBuffer());
      return { status, code: decodeJSON(data)?.code, error: errorMessage({ status, data }) };
    }
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; rest.length <= MAX_LINE_LENGTH;) {
      const { done, value } = await reader.read();
      if (done) return { status: 0, error: "the node closed the connection" };
      clearTimeout(timer);
      timer = setTimeout(giveUp, SILENCE_MS);
      const lines = (rest + value).split("\n");
      rest = lines.pop();
      for (const line of lines.map((text) => JSON.parse(text))) {
        if (!line.key && !line.cursor) return { status: line.status, code: line.code, error: line.error ?? "the response is not a change feed" };
        applyLine(target, line);
      }
      scheduleRender();
    }
    return { status: 413, error: "an event is too large for the console" };
  } catch (e) {
    return { status: 0, error: String(e.message || e) };
  } finally {
    clearTimeout(timer);
    connection.abort();
  }
}

/** @type {(target: Feed, method: string) => Promise<void>} Follows the feed from now on. The method POST first turns the feed on. */
async function follow(target, method) {
  const running = new AbortController();
  Object.assign(target, { running, since: "now", status: "Connecting…", error: "", isOff: false });
  scheduleRender();
  while (!running.signal.aborted) {
    const { token } = session, { status, code, error } = await readResponse(target, target.since === "now" ? method : "GET", running.signal);
    if (running.signal.aborted) return;
    if (status === 401) handleUnauthorized(token);
    if (TEMPORARY_STATUSES.includes(status) || status >= 500) {
      target.status = document.hidden ? "Paused while this tab is hidden." : `Reconnecting, because the feed was interrupted: ${error}`;
    } else {
      running.abort();
      Object.assign(target, { running: undefined, isOff: code === "feed_off", error: code === "gone" ? "Some changes may be missing. Start again to see new changes." : `The feed has ended: ${error}` });
    }
    scheduleRender();
    do await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    while (document.hidden && !running.signal.aborted);
  }
}

/** @type {(target: Feed, place: import("./data.js").Place) => Promise<void>} */
async function turnOn(target, place) {
  const details = ["The nodes will log every change of this bucket on disk for 24 hours. The feed stays on when you stop watching."];
  if (await confirmAction({ title: "Turn the change feed on?", place, details, label: "Turn on" })) await follow(target, "POST");
}

/** @type {(place: import("./data.js").Place) => HTMLElement} */
export function changesView(place) {
  const path = `${bucketPath(place)}/changes`;
  if (path !== feed?.path) {
    stop();
    feed = { path, changes: [], since: "now" };
  }
  const { changes, running, status, error, isOff } = feed, total = changes[0]?.number ?? 0;
  const [label, onclick] = running ? ["Stop watching", stop] : isOff ? ["Turn the feed on", () => turnOn(feed, place)] : ["Watch changes", () => follow(feed, "GET")];
  const row = ({ number, time, key, text }) => ({
    attributes: { "data-key": number },
    cells: [entryName(entryOf(key), place), text, formatTime(time / 1000)],
  });
  return h("section.listing.live", { "data-key": path },
    h("div.bar", h("h2", "Live changes"), button(label, onclick)),
    isOff ? h("p.soft", { role: "status" }, "The change feed of this bucket is off.")
      : error ? errorText(error) : !!running && h("p.soft", { role: "status" }, status),
    total > 0 && table("changes", ["Key", "Change", "Received"], changes.map(row)),
    total > MAX_ROWS && h("p.soft", `The table shows the latest ${MAX_ROWS} of ${formatCount(total)} changes.`),
    !!running && commandBox(feed.command));
}
