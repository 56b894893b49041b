// Polls the admin API, and stores the responses in the shared state.

import { getJSON, parseJSON, sendRequest } from "./api.js";
import { session } from "./auth.js";
import { scheduleRender, state } from "./state.js";

const POLL_INTERVAL_MS = 2000, HISTORY_SECONDS = 900;

/** The time of the newest history row. A poll requests only later rows. */
let newestRowTime = 0;
let pollTimer = 0;

/** Refreshes the state now, and schedules the next poll. Polling stops while the tab is hidden or the user must sign in. */
export async function poll() {
  clearTimeout(pollTimer);
  if (session.signInRequired) return scheduleRender(); // every rejected request would be written to the audit log
  // Ask first whether /chaos exists, because browsers log every 404 as an error.
  // A node is asked again while its Lab view is open, because that view tells the user to restart the cluster.
  if (state.chaos === null || (!state.chaos && state.view === "lab")) {
    const front = await getJSON("front.json");
    if (front?.chaos === false) state.chaos = false;
    state.labURL = front?.lab ?? "";
  }
  const chaosBefore = state.chaos;
  const [response, nodes, history, change, chaos] = await Promise.all([
    sendRequest("GET", "/cluster", { timeout: 5000 }), getJSON("/cluster/nodes"), getJSON(`/cluster/history?since=${newestRowTime}`),
    getJSON("/cluster/change"), state.chaos !== false ? getJSON("/chaos") : false]);
  const body = parseJSON(response), cluster = body?.node ? body : null; // a proxy's maintenance response may be JSON too
  if (cluster) Object.assign(state, { cluster, disconnectedSince: 0 });
  else if (response.status !== 401 && response.status !== 429) state.disconnectedSince ||= Date.now();
  state.rateLimited = response.status === 429;
  // The responding node may have no report from a member that is down. The console then keeps the last report that it has seen.
  if (nodes?.nodes) state.nodes = new Map(nodes.nodes.map((n) => [n.name, n.answers || n.seen ? n : { ...n, ...state.nodes.get(n.name), answers: false }]));
  if (history?.series) {
    state.now = history.now;
    state.clockOffset = (history.now + 1) * 1000 - Date.now();
    for (const [name, rows] of Object.entries(history.series)) {
      state.series[name] = [...(state.series[name] || []), ...rows].filter((row) => row[0] > history.now - HISTORY_SECONDS);
      for (const row of rows) newestRowTime = Math.max(newestRowTime, row[0]);
    }
    const newestEventTime = state.events.at(-1)?.t || 0;
    state.events = [...state.events, ...history.events.filter((event) => event.t > newestEventTime)].slice(-200);
  }
  // With delayed links a poll is slow, so an operation in the Lab may have returned a newer state in the meantime.
  // If /chaos has never responded, fault injection is unavailable.
  if (cluster && state.chaos === chaosBefore) state.chaos = chaos || state.chaos || false;
  if (cluster && state.ring?.ring_version !== cluster.ring_version) state.ring = await getJSON("/cluster/ring");
  if (cluster) state.change = change;
  state.pollCount++;
  scheduleRender();
  if (!document.hidden) pollTimer = setTimeout(poll, POLL_INTERVAL_MS);
}
