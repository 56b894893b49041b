// Shows the replicas of a key and their versions, and predicts the outcome of a read or write.

import { curlCommand, getJSON, isLinearizable } from "./api.js";
import { button, checkbox, commandBox, h, memo, section } from "./dom.js";
import { formatList, plural } from "./format.js";
import { preferenceListMarkers, ringDiagram } from "./ring-diagram.js";
import { isUp, state } from "./state.js";

/**
 * @typedef {{run: string, epoch: number, counter: number}} Dot A dot, or an entry of a vector clock. "run" identifies a node's process.
 *
 * @typedef {object} Version A value or tombstone that a replica holds.
 * @property {string} vtag
 * @property {Dot} dot
 * @property {string} time
 * @property {boolean} [deleted]
 * @property {string} [expires]
 * @property {string} [content_type]
 * @property {number} bytes
 * @property {string} letter The label that the console gives it: A for the oldest version, then B, and so on.
 *
 * @typedef {{name: string, alive: boolean, error?: string, missing?: boolean, digest?: string, clock?: Dot[], siblings?: Version[]}} Owner
 * @typedef {{ok: boolean, perhaps?: boolean, asked: string[], stand_ins: string[], got?: number, want?: number, may_miss?: string[]}} DryRun
 *
 * @typedef {object} Explanation The response of GET /cluster/explain, together with the result of mergeReplicas.
 * @property {number} partition
 * @property {number} n The number of replicas that a numeric quorum counts.
 * @property {boolean} [per_zone] Whether those are only the replicas in one zone.
 * @property {string[]} preference
 * @property {Owner[]} owners
 * @property {DryRun} read
 * @property {DryRun} write
 * @property {Map<string, Dot>} clock
 * @property {Version[]} live
 *
 * @typedef {{level: string, title: string, text: string}} Prediction
 * @typedef {{mode: "read" | "write", r: number, w: number, strict: boolean}} Quorums The request whose outcome is predicted.
 */

/** @type {(strict: boolean) => string} */
const strictQuery = (strict) => strict ? "&sloppy_quorum=false" : "";

/** @type {(place: import("./data.js").Place, quorums: Omit<Quorums, "mode">) => Promise<?Explanation>} */
export async function fetchExplanation({ type, bucket, key }, { r, w, strict }) {
  const explanation = await getJSON(`/cluster/explain?${new URLSearchParams({ type, bucket, key, r, w })}${strictQuery(strict)}`);
  return explanation && { ...explanation, ...mergeReplicas(explanation), n: Math.min(explanation.n, explanation.n_val) };
}

/** @type {(versions: Version[]) => Version[]} */
export const withoutTombstones = (versions) => versions.filter((version) => !version.deleted);

/** @type {(owner: Owner, version: Version) => boolean} */
export const holds = (owner, { vtag }) => !!owner.siblings?.some((held) => held.vtag === vtag);

/**
 * Merges the replicas as a read of all of them would.
 * @param {{owners: Owner[]}} explanation
 * @returns {{clock: Map<string, Dot>, live: Version[]}} The merged vector clock, and the versions that are not superseded, oldest first.
 */
export function mergeReplicas({ owners }) {
  const clock = new Map(), live = new Map(), reachable = owners.filter((owner) => !owner.error);
  const covers = (entry, dot) => entry.run === dot.run && entry.epoch === dot.epoch && entry.counter >= dot.counter;
  const supersedes = (owner, version) => owner.clock?.some((entry) => covers(entry, version.dot)) && !holds(owner, version);
  for (const owner of reachable) {
    for (const entry of owner.clock || []) {
      const actor = `${entry.run}.${entry.epoch}`;
      clock.set(actor, { ...entry, counter: Math.max(entry.counter, clock.get(actor)?.counter || 0) });
    }
    for (const version of owner.siblings || []) if (!reachable.some((other) => supersedes(other, version))) live.set(version.vtag, version);
  }
  const sorted = [...live.values()].sort((a, b) => Date.parse(a.time) - Date.parse(b.time) || a.dot.counter - b.dot.counter);
  const letter = (i) => String.fromCharCode(65 + i % 26) + (i < 26 ? "" : Math.floor(i / 26) + 1);
  return { clock, live: sorted.map((version, i) => ({ ...version, letter: version.deleted ? "a tombstone" : letter(i) })) };
}

/** @type {(dot: Dot) => ?string} The node that coordinated the write, or null if that process is no longer running. */
export const coordinatorOf = (dot) => [...state.nodes.values()].find((node) => node.runs?.includes(dot.run))?.name ?? null;

/** @type {(explanation: Explanation) => Prediction} */
function predictWrite({ write: { ok, asked, stand_ins: fallbacks, got, want }, owners }) {
  const unavailable = owners.map((owner) => owner.name).filter((name) => !asked.includes(name)).slice(0, fallbacks.length);
  const stored = [
    asked.length > 0 && `${formatList(asked)} would store the value.`,
    fallbacks.length > 0 && `${formatList(fallbacks)} would store a hint for ${formatList(unavailable)}.`,
  ].filter(Boolean).join(" ");
  if (ok) return { level: fallbacks.length ? "warn" : "good", title: `The write would succeed (204) and reach ${plural(asked.length + fallbacks.length, "node")}.`, text: stored };
  return {
    level: "bad", title: `The write would fail (503): it needs ${plural(want, "acknowledgement")} and would get ${got}.`,
    text: `${stored && `${stored} The failed write could therefore still become visible. `}Lower W, or allow fallback nodes.`,
  };
}

/** @type {(explanation: Explanation, joinsSiblings: boolean) => Prediction} A read can join siblings into one value, as for a data type. */
function predictRead({ read: { ok, perhaps, got, want, may_miss: mayMiss }, owners, live }, joinsSiblings) {
  const shortfall = `it needs ${plural(want, "replica")}, and ${got} of the owners would respond`;
  if (!ok && perhaps) return { level: "warn", title: `The read might fail: ${shortfall}.`, text: "The read succeeds only if a fallback node has a hint for this key. Otherwise it returns 503." };
  if (!ok) return { level: "bad", title: `The read would fail (503): ${shortfall}.`, text: "Lower R, or allow fallback nodes." };
  const letters = (versions) => formatList(versions.map((version) => version.letter));
  const missed = live.filter((version) => mayMiss?.includes(version.vtag)), values = withoutTombstones(live);
  if (missed.length) return { level: "warn", title: `The read might miss ${letters(missed)}.`, text: "The write has not reached enough replicas yet for this R." };
  const result = !values.length ? "find no value (404)" : values.length === 1 ? `return ${letters(values)} (200)`
    : joinsSiblings ? `merge ${letters(values)} into one value (200)` : `return the siblings ${letters(values)} (409)`;
  const digests = new Set(owners.filter((owner) => owner.alive && !owner.error).map((owner) => owner.digest));
  return {
    level: "good", title: `The read would ${result}.`,
    text: digests.size > 1 ? "The replicas differ, but any R of them together have the latest writes." : "All available replicas are in sync.",
  };
}

/** @type {(explanation: Explanation, request: DryRun) => SVGElement} Draws the preference list of a key inside the ring. */
export function replicaDiagram({ owners, preference, live, partition }, { asked: contacted, stand_ins: fallbacks }) {
  const contentsOf = (owner) => owner.error || !isUp(owner.name) ? "" : owner.missing ? "empty"
    : live.filter((version) => holds(owner, version)).map((version) => version.deleted ? "×" : version.letter).join(" ") || "stale";
  const nodes = preference.slice(0, Math.max(owners.length, 7)).map((name, i) => {
    const owner = owners[i], contents = owner ? contentsOf(owner) : "";
    const role = !isUp(name) ? "unavailable" : contacted.includes(name) ? "contacted" : fallbacks.includes(name) ? "fallback" : owner ? "idle" : "other";
    const description = owner ? `is owner ${i + 1} (${contents || "unavailable"})` : role === "fallback" ? "is a fallback node" : "does not own this key";
    return { name, role, contents, title: `${name} ${description}` };
  });
  return ringDiagram({
    selected: partition, label: `Partition ${partition}: ${nodes.map((node) => node.title).join(", ")}`,
    centre: preferenceListMarkers(partition, nodes),
  });
}

/**
 * Shows the replicas of a key, and lets the user try other quorums.
 * @type {(object: import("./object.js").OpenObject, joinsSiblings: boolean, setQuorums: (change: Partial<Quorums>) => void) => HTMLElement}
 */
export function replicasPanel(object, joinsSiblings, setQuorums) {
  const { explanation, path, dataType, quorums: { mode, r, w, strict } } = object, { n, partition, owners } = explanation;
  const prediction = mode === "write" ? predictWrite(explanation) : predictRead(explanation, joinsSiblings);
  const query = `?r=${r}${strictQuery(strict)}`;
  const slider = (name, value, sliderMode) => h("label.slider", h("span", h("b", `${name.toUpperCase()} = ${value}`), ` ${sliderMode} quorum`),
    h("input", { type: "range", min: 1, max: n, value, oninput: (event) => setQuorums({ [name]: Number(event.currentTarget.value), mode: sliderMode }) }));
  const placement = [
    h("p.soft", `The key is in partition ${partition}, which is owned by ${formatList(owners.map((owner) => owner.name))}.`),
    state.ring && memo([explanation, mode, state.ring, state.nodes], () => replicaDiagram(explanation, explanation[mode]))];
  if (isLinearizable(object.read)) return section("replicas", "Replicas", placement, h("p.soft", "Every read and write of this key needs a majority of its owners."));
  return section("replicas", "Replicas", placement,
    h("div.actions.tabs", { role: "group", "aria-label": "Kind of request" }, ["read", "write"].map((kind) =>
      button(`Predict a ${kind}`, () => setQuorums({ mode: kind }), { "aria-pressed": String(mode === kind) }))),
    h("div.prediction", { class: prediction.level, role: "status" }, h("p", h("i.mark"), h("b", prediction.title)), h("p", prediction.text)),
    slider("r", r, "read"), slider("w", w, "write"),
    checkbox("Strict quorum (fallback nodes do not count)", strict, (checked) => setQuorums({ strict: checked })),
    h("p.soft", r + w > n ? `R + W > N, so a read sees the latest acknowledged write${explanation.per_zone ? " of its own zone" : ""}${strict ? "" : ", unless fallback nodes were part of a quorum"}.`
      : "R + W ≤ N, so a read may miss the latest write."),
    mode === "read" && [h("div.actions", button(`Read with R = ${r}`, () => object.load(query))),
      commandBox(curlCommand("GET", (dataType?.path ?? path) + query, { flags: "-si" }))]);
}
