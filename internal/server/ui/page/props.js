// The panel that shows and edits the properties of a bucket or a bucket type. Each change is saved as soon as the user confirms it.

import { curlCommand, describeFailure, errorMessage, isMissing, jsonRequest, parseJSON, propsPath, readSettings, sendRequest } from "./api.js";
import { confirmAction } from "./confirm.js";
import { BUILT_IN_TYPES, TYPE_LABELS } from "./datatypes.js";
import { button, checkbox, commandBox, definitions, dropdown, errorText, h, outcomeText, section, textField } from "./dom.js";
import { escapeInvisible } from "./format.js";
import { zoneQuorums } from "./state.js";

const QUORUMS = ["quorum", "all"], BOOLEANS = [true, false];

/** For each property, its label and either its choices or the type of its input field. */
const PROPERTIES = {
  n_val: ["Replicas per key", "number"],
  r: ["Read quorum", QUORUMS],
  w: ["Write quorum", QUORUMS],
  dw: ["Durable write quorum", ["default", ...QUORUMS]],
  pr: ["Owners required for a read", "number"],
  pw: ["Owners required for a write", "number"],
  sloppy_quorum: ["Count fallback nodes in quorums", BOOLEANS],
  ttl: ["Time to live (0 for no expiry)", "text"],
  max_value_bytes: ["Largest value in bytes (up to 8000000)", "text"],
  allow_mult: ["Keep concurrent writes as siblings", BOOLEANS],
  last_write_wins: ["Last write wins", BOOLEANS],
  resolve: ["Resolve siblings on read", ["siblings", "lww", "union", "max", "json_merge"]],
  require_context: ["Require a context to overwrite", BOOLEANS],
  read_repair: ["Read repair, relative to the response", ["before", "after"]],
};

/** A data type fixes these properties, so the panel omits them. */
const FIXED_BY_DATA_TYPE = ["allow_mult", "last_write_wins", "resolve", "require_context", "max_value_bytes"];

/** In a consistent type, these properties are fixed or have no effect. */
const FIXED_BY_CONSISTENCY = ["n_val", "r", "w", "dw", "pr", "pw", "sloppy_quorum", "allow_mult", "last_write_wins", "resolve", "read_repair"];

/** A reset changes these properties. It leaves n_val, indexes, the change feed and custom properties alone. */
const RESET_PROPERTIES = [...Object.keys(PROPERTIES).filter((name) => name !== "n_val"), "rw", "node_confirms", "notfound_ok", "basic_quorum"];

/** The value "default" makes a bucket inherit these properties again. Any other property must be given its type's value. */
const ACCEPT_DEFAULT = ["r", "w", "rw", "dw", "pr", "pw", "node_confirms", "ttl", "resolve", "read_repair", "max_value_bytes"];

/** @typedef {{type: string, bucket: string}} Scope A bucket, or a bucket type if bucket is empty. */

/** @type {(name: string) => boolean} */
function isEditable(name) {
  const { props } = panel;
  if (props.datatype && FIXED_BY_DATA_TYPE.includes(name)) return false;
  if (props.consistent && FIXED_BY_CONSISTENCY.includes(name)) return false;
  // allow_mult=false has the same effect as last_write_wins, so the panel only offers to turn the latter off.
  return name === "last_write_wins" ? !!props[name] : valueOf(props, name) !== undefined;
}

/** @type {(duration?: string | number) => string} Formats the value of ttl or changes. It returns "" for zero. */
export const durationLabel = (duration) => /[1-9]/.test(duration) ? String(duration).replace(/^\d+$/, "$&s") : "";

/** @type {(props: Object<string, any>) => boolean} */
export const keepsSiblings = (props) => props.allow_mult && !props.last_write_wins;

/** @returns {?Object<string, any>} The properties that propsView has last shown, or nothing while they are loading. */
export const currentProps = () => panel.props;

const DEFAULT_MAX_VALUE_BYTES = 1 << 20;

/** @type {(props: Object<string, any>, name: string) => any} */
function valueOf(props, name) {
  if (name === "max_value_bytes") return props[name] ?? DEFAULT_MAX_VALUE_BYTES; // A node omits an unset limit.
  return name === "dw" && props.dw_follows_w ? "default" : props[name]; // A node reports an unset dw as "quorum", although it then follows w.
}

/** The properties are reloaded after this many milliseconds, because other clients can change them. */
const RELOAD_INTERVAL = 4000;

/**
 * The state of the panel for one path. outcome reports the last change, and command is the curl command for that change.
 * @type {{path: string, props?: object, loadedAt: number, busy?: boolean, outcome?: import("./dom.js").Outcome, loadError?: string, notFound?: boolean, command?: string}}
 */
let panel;

/** @param {typeof panel} target */
async function loadProps(target) {
  target.loadedAt = Date.now();
  const response = await sendRequest("GET", target.path), props = parseJSON(response)?.props;
  Object.assign(target, { props: props ?? target.props, notFound: isMissing(response), loadError: props ? "" : `The properties could not be loaded: ${errorMessage(response)}` });
}

/** @type {(method: "PUT" | "DELETE", props?: object) => Promise<void>} Sets or resets properties, and then reloads them. */
async function changeProps(method, props) {
  const target = panel, request = props && jsonRequest(props);
  Object.assign(target, { busy: true, outcome: null, command: curlCommand(method, target.path, request) });
  const response = await sendRequest(method, target.path, request), ok = response.status === 204;
  await loadProps(target);
  Object.assign(target, { busy: false, outcome: { ok, text: ok ? "The change has been saved." : describeFailure(response) } });
}

/** @type {(value: unknown) => string} */
const choiceLabel = (value) => value === true ? "yes" : value === false ? "no" : value === "default" ? "follows w" : String(value ?? "default");

/** @type {(name: string, value: any) => string} Says how a new value of a property can lose data, or returns "". */
function describeRisk(name, value) {
  if (name === "allow_mult" && !value || name === "last_write_wins" && value) {
    return "The last write will win. Concurrent writes are then lost without an error, and reads return only the newest of any existing siblings.";
  }
  if (name === "resolve" && value !== "siblings") return "Reads will merge siblings. Whatever the rule drops is lost when a client writes the merged value back.";
  if (name === "ttl" && durationLabel(value)) return `Every value that is written from now on will expire after ${durationLabel(value)}.`;
  return "";
}

/** @type {(name: string, from: any, to: any) => unknown[]} */
const changeView = (name, from, to) => [
  h("span.mono", escapeInvisible(name)), ` changes from “${choiceLabel(from)}” to “${choiceLabel(to)}”. `, h("b", describeRisk(name, to))];

/** @type {(place: Scope, name: string, from: any, to: any) => Promise<void>} */
async function setProperty(place, name, from, to) {
  const reach = place.bucket ? "all clients of this bucket" : "every bucket of this type that does not set the property itself";
  const confirmed = await confirmAction({
    title: `Change “${PROPERTIES[name][0]}”?`, place, label: "Change", destructive: !!describeRisk(name, to),
    details: [changeView(name, from, to), `The change applies immediately to ${reach}.`],
  });
  if (confirmed) await changeProps("PUT", { [name]: to });
}

/** @type {(props: Object<string, any>) => string} */
const indexNames = (props) => escapeInvisible(Object.keys(props.indexes ?? {}).join(", ")) || "none";

/**
 * Gives a bucket the properties of its type. A DELETE would discard the bucket's indexes and the log of its change feed, even if
 * both were declared again at once. Unless the user wants that, the reset is therefore a PUT of the properties that differ.
 * A DELETE would also fail if the bucket has keys and its own n_val.
 * @param {Scope} place
 */
async function resetProps(place) {
  const view = location.hash;
  const { bodies, error } = await readSettings(panel.path, propsPath({ type: place.type, bucket: "" }));
  if (view !== location.hash) return;
  if (error) {
    panel.outcome = { ok: false, text: error };
    return;
  }
  const [{ props }, { props: defaults }] = bodies;
  const differs = (/** @type {string} */ name) => JSON.stringify(valueOf(props, name)) !== JSON.stringify(valueOf(defaults, name));
  const names = Object.keys({ ...defaults, max_value_bytes: null }).filter((name) => RESET_PROPERTIES.includes(name) && differs(name));
  const copied = names.filter((name) => !ACCEPT_DEFAULT.includes(name));
  const keepsN = differs("n_val");
  let removeAll = false;
  const details = [
    ...names.map((name) => changeView(name, valueOf(props, name), valueOf(defaults, name))),
    !names.length && "The standard properties already have their default values.",
    keepsN && `n_val stays ${props.n_val}, because it can change only while the bucket is empty.`,
    checkbox(`Also remove the bucket's own indexes${keepsN ? " and change feed" : ", change feed and custom properties"}`, false, (checked) => { removeAll = checked; },
      `Indexes: ${indexNames(props)}. Change feed: ${durationLabel(props.changes) || "off"}. Queries of a removed index fail, and a removed feed loses its log.`),
    place.type !== "default" && copied.length > 0 && `${keepsN ? "These" : "Without that option, these"} properties will not follow later changes of the bucket type: ${copied.join(", ")}.`,
  ];
  if (!await confirmAction({ title: "Reset the properties?", place, details, label: "Reset", destructive: true })) return;
  if (removeAll && !keepsN) return changeProps("DELETE");
  const values = names.map((name) => [name, copied.includes(name) ? defaults[name] : "default"]);
  await changeProps("PUT", { ...Object.fromEntries(values), ...(removeAll && { indexes: null, changes: "default" }) });
}

/** @type {(place: Scope, name: string) => HTMLElement} */
function propertyControl(place, name) {
  const [label, choices] = PROPERTIES[name];
  const value = valueOf(panel.props, name);
  const save = (newValue) => setProperty(place, name, value, newValue);
  // The control stays enabled during a request, because disabling it would remove the keyboard focus.
  if (typeof choices === "string") {
    const onchange = async ({ currentTarget: input }) => {
      const entered = input.value.trim();
      if (name === "max_value_bytes" && ["", "default"].includes(entered)) await save(null);
      else await save(/^\d*$/.test(entered) ? Number(entered) : entered);
      input.value = valueOf(panel.props ?? {}, name) ?? input.value;
    };
    // A word such as "quorum" would be invisible in a number field.
    const field = choices === "number" && typeof value === "number" && { type: "number", min: 0, max: 64 };
    return textField({ ...field, value, "data-key": name, "aria-label": label, onchange });
  }
  const numbers = Array.from({ length: panel.props.n_val }, (_, i) => i + 1);
  const offered = choices.includes("quorum") ? [...numbers, ...choices, ...zoneQuorums()] : choices;
  const options = offered.includes(value) ? offered : [...offered, value];
  return dropdown({ "data-key": name, "aria-label": label }, options, value, save, choiceLabel);
}

/** @type {(place: Scope) => HTMLElement} */
export function propsView(place) {
  const { type, bucket } = place, path = propsPath(place);
  if (path !== panel?.path) panel = { path, loadedAt: 0 };
  if (!panel.busy && Date.now() - panel.loadedAt > RELOAD_INTERVAL) loadProps(panel);
  const title = bucket ? "Bucket properties" : `Properties of the bucket type ${type}`, dataType = panel.props?.datatype;
  if (panel.notFound && BUILT_IN_TYPES.has(type)) {
    return section("props", title, h("p.soft", `The first update of a ${TYPE_LABELS[BUILT_IN_TYPES.get(type)]} creates this built-in bucket type.`));
  }
  /** @type {(label: string, name: string, content: unknown) => unknown[]} */
  const row = (label, name, content) => [[label, h("small", name)], content];
  return section("props", title,
    h("p.soft", dataType && `Each key is a ${TYPE_LABELS[dataType]}. `, panel.props?.consistent && "Each key is linearizable. ", "A change takes effect when you confirm it."),
    panel.props && definitions([
      ...Object.keys(PROPERTIES).filter(isEditable).map((name) => row(PROPERTIES[name][0], name, propertyControl(place, name))),
      row("Secondary indexes", "indexes", indexNames(panel.props)),
      row("Retention of the change feed", "changes", durationLabel(panel.props.changes) || "off")], "settings"),
    outcomeText(panel.outcome),
    errorText(panel.loadError),
    panel.props && bucket && h("div.actions", button("Reset to defaults…", () => resetProps(place), { disabled: panel.busy })),
    commandBox(panel.command || curlCommand("GET", path)));
}
