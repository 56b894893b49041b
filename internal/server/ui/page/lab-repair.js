// Observes for the Lab how a replica that has missed a write is repaired.

import { decodeUTF8, parseJSON, sendRequest } from "./api.js";
import { formatList, plural } from "./format.js";
import { state } from "./state.js";

/** @typedef {Map<string, ?number[]>} Counters Each running node's counters in the order of MECHANISMS, or null if it did not respond. */

const REPAIR_TIMEOUT_MS = 60000;
const REQUEST_TIMEOUT_MS = 5000;
const CHECK_INTERVAL_MS = 500;

/** @type {{name: string, metric: string, describe: (count: number) => string}[]} */
const MECHANISMS = [
  { name: "hinted handoff", metric: "cartwheel_hints_delivered_total", describe: (count) => `has delivered ${plural(count, "hint")}` },
  { name: "anti-entropy", metric: "cartwheel_antientropy_repaired_keys_total", describe: (count) => `has repaired ${plural(count, "key")} by anti-entropy` },
  { name: "read repair", metric: "cartwheel_read_repairs_total", describe: (count) => `has sent ${plural(count, "read repair")}` },
];

/** @type {(path: string) => Promise<{node: string, response: import("./api.js").ApiResponse}[]>} */
function askRunningNodes(path) {
  const running = state.chaos.nodes.filter((node) => node.state === "running");
  return Promise.all(running.map(async ({ name }) => ({ node: name, response: await sendRequest("GET", path, { via: name, timeout: REQUEST_TIMEOUT_MS }) })));
}

/** @returns {Promise<Counters>} */
export async function readRepairCounters() {
  const counters = new Map();
  for (const { node, response } of await askRunningNodes("/metrics")) {
    const samples = new Map(decodeUTF8(response.data).split("\n").map((line) => line.split(" ")));
    counters.set(node, response.status === 200 ? MECHANISMS.map(({ metric }) => Number(samples.get(metric))) : null);
  }
  return counters;
}

/**
 * Returns the counters that have risen. Those of the restarted node began at zero, and any other node needs both readings.
 * @type {(restarted: string, before: Counters, after: Counters) => {mechanism: string, sentence: string}[]}
 */
function findEvidence(restarted, before, after) {
  return MECHANISMS.flatMap(({ name, describe }, i) => [...after].flatMap(([node, counts]) => {
    const earlier = node === restarted ? 0 : before.get(node)?.[i];
    if (!counts || earlier === undefined) return [];
    return counts[i] > earlier ? [{ mechanism: name, sentence: `${node} ${describe(counts[i] - earlier)}.` }] : [];
  }));
}

/** @type {(owner: string) => Promise<boolean>} Whether every running node confirms that it stores no hint for the owner. */
async function hasNoHints(owner) {
  const reports = (await askRunningNodes("/cluster")).map(({ response }) => parseJSON(response)?.repair);
  return reports.every((repair) => repair && !repair.hints?.some((hints) => hints.owner === owner));
}

/** @type {(explanation: ?import("./replicas.js").Explanation) => boolean} */
const hasEqualReplicas = (explanation) => !!explanation?.owners.every(({ digest }) => digest && digest === explanation.owners[0].digest);

/**
 * Waits until a restarted owner has the same version as the other owners, and reports the mechanisms that have run.
 * @param {string} owner
 * @param {Counters} before The counters from the time when the owner was down.
 * @param {() => Promise<?import("./replicas.js").Explanation>} explainKey
 * @returns {Promise<{ok: boolean, line: string, mechanism?: string}>}
 */
export async function awaitRepair(owner, before, explainKey) {
  const deadline = Date.now() + REPAIR_TIMEOUT_MS;
  while (Date.now() < deadline) {
    const isRepaired = hasEqualReplicas(await explainKey()) && await hasNoHints(owner);
    const evidence = isRepaired ? findEvidence(owner, before, await readRepairCounters()) : [];
    if (evidence.length > 0) {
      const mechanism = formatList([...new Set(evidence.map((e) => e.mechanism))]);
      return { ok: true, mechanism, line: `${evidence.map((e) => e.sentence).join(" ")} All owners now store the same version.` };
    }

    await new Promise((resolve) => { setTimeout(resolve, CHECK_INTERVAL_MS); });
  }
  return { ok: false, line: `The Lab has not seen a repair of ${owner} within a minute. Heal all faults and repeat this step, or start again.` };
}
