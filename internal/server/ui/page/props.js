// The panel that shows and edits the properties of a bucket or a bucket type. Each change is saved immediately.

import { curlCommand, decodeUTF8, describeFailure, errorMessage, parseJSON, propsPath, sendRequest } from "./api.js";
import { BUILT_IN_TYPES, TYPE_LABELS } from "./datatypes.js";
import { commandBox, h } from "./dom.js";
import { scheduleRender } from "./state.js";

const QUORUMS = ["one", "quorum", "all", "local_quorum", "each_quorum"], BOOLEANS = [true, false];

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
  allow_mult: ["Keep concurrent writes as siblings", BOOLEANS],
  last_write_wins: ["Last write wins", BOOLEANS],
  resolve: ["Resolve siblings on read", ["siblings", "lww", "union", "max", "json_merge"]],
  require_context: ["Require a context to overwrite", BOOLEANS],
  read_repair: ["Read repair, relative to the response", ["before", "after"]],
};

/** A data type fixes these properties, so the panel omits them. */
const FIXED_BY_DATA_TYPE = ["allow_mult", "last_write_wins", "resolve", "require_context"];

/** @type {(name: string) => boolean} */
const isEditable = (name) => name in panel.props && !(panel.props.datatype && FIXED_BY_DATA_TYPE.includes(name));

/** @type {(props: Object<string, any>) => boolean} */
export const keepsSiblings = (props) => props.allow_mult && !props.last_write_wins;

/** @returns {?Object<string, any>} The properties that propsView has last shown, or null while they are loading. */
export const currentProps = () => panel.props;

/** @type {(name: string) => any} A node reports an unset dw as "quorum", although it then follows w. */
const valueOf = (name) => name === "dw" && panel.props.dw_follows_w ? "default" : panel.props[name];

/** @type {(response: import("./api.js").ApiResponse) => string} */
const describeChangeFailure = (response) => response.status === 400 && decodeUTF8(response.data).includes("not_seconds_or_duration")
  ? "The TTL was not changed. Enter a number of seconds, or a duration such as 30m, 1h30m or 7d, up to 100 years." : describeFailure(response);

/** The properties are reloaded after this many milliseconds, because other clients can change them. */
const RELOAD_INTERVAL = 4000;

/** The state of the panel. message reports the last change or a failed load, and lastCommand is the curl command for that change. */
const panel = { path: "", props: null, loadedAt: 0, busy: false, message: "", loadFailed: false, notFound: false, ok: true, lastCommand: null };

/** @type {(path: string) => Promise<boolean>} Returns false if the request failed, or if the panel has moved to another path. */
async function loadProps(path) {
  if (path !== panel.path) Object.assign(panel, { path, props: null, notFound: false, message: "", lastCommand: null });
  panel.loadedAt = Date.now();
  const response = await sendRequest("GET", path);
  if (path !== panel.path) return false;
  const props = parseJSON(response)?.props;
  panel.notFound = response.status === 404;
  if (!props) Object.assign(panel, { message: `The properties could not be loaded: ${errorMessage(response)}`, loadFailed: true, ok: false });
  else Object.assign(panel, { props }, panel.loadFailed && { message: "", loadFailed: false });
  scheduleRender();
  return !!props;
}

/** @type {(method: "PUT" | "DELETE", body?: string) => Promise<void>} Sets or resets properties, and then reloads them. */
async function changeProps(method, body) {
  const path = panel.path;
  panel.busy = true;
  panel.lastCommand = curlCommand(method, path, { headers: body ? { "Content-Type": "application/json" } : {}, body });
  scheduleRender();
  const response = await sendRequest(method, path, { headers: { "Content-Type": "application/json" }, body });
  panel.busy = false;
  const ok = response.status === 204, lastCommand = panel.lastCommand;
  const message = ok ? "The change was saved and sent to all nodes that this node reaches." : describeChangeFailure(response);
  if (path === panel.path && await loadProps(path) && path === panel.path) Object.assign(panel, { message, ok, lastCommand });
  scheduleRender();
}

/** @type {(value: unknown) => string} */
const choiceLabel = (value) => value === true ? "yes" : value === false ? "no" : value === "default" ? "follows w" : String(value);

/** @type {(name: string, value: any, choices: string | unknown[]) => HTMLElement} The input or select that edits one property. */
function propertyControl(name, value, choices) {
  const label = PROPERTIES[name][0], save = (newValue) => changeProps("PUT", JSON.stringify({ props: { [name]: newValue } }));
  // The control stays enabled during a request, because disabling it would remove the keyboard focus.
  if (typeof choices === "string") {
    const onchange = async ({ currentTarget: input }) => {
      const entered = input.value.trim();
      await save(/^\d*$/.test(entered) ? Number(entered) : entered);
      input.value = panel.props?.[name] ?? input.value;
    };
    // A word such as "quorum" would be invisible in a number field.
    const field = choices === "number" && typeof value === "number" ? { type: "number", min: 0, max: 64 } : { spellcheck: "false", autocomplete: "off" };
    return h("input", { ...field, value, "data-key": name, "aria-label": label, onchange });
  }
  const options = choices.includes(value) ? choices : [...choices, value];
  return h("select", { "data-key": name, "aria-label": label, onchange: (event) => save(options[event.currentTarget.selectedIndex]) },
    options.map((choice) => h("option", { selected: choice === value }, choiceLabel(choice))));
}

/** @type {(type: string, bucket: string) => HTMLElement} The panel for a bucket, or for its type if bucket is empty. */
export function propsView(type, bucket) {
  const path = propsPath(type, bucket);
  if (path !== panel.path || (!panel.busy && Date.now() - panel.loadedAt > RELOAD_INTERVAL)) loadProps(path);
  const heading = h("h2", {}, bucket ? "Bucket properties" : `Properties of the bucket type ${type}`), dataType = panel.props?.datatype;
  if (panel.notFound && BUILT_IN_TYPES.has(type)) {
    return h("section", { class: "props" }, heading, h("p", { class: "soft" }, `The first update of a ${TYPE_LABELS[BUILT_IN_TYPES.get(type)]} creates this built-in bucket type.`));
  }
  return h("section", { class: "props" }, heading,
    h("p", { class: "soft" }, dataType && `Each key is a ${TYPE_LABELS[dataType]}. `, "Changes take effect immediately."),
    panel.props && h("dl", { class: "settings" }, Object.entries(PROPERTIES).filter(([name]) => isEditable(name)).map(([name, [label, choices]]) =>
      [h("dt", {}, label, h("small", {}, name)), h("dd", {}, propertyControl(name, valueOf(name), choices))])),
    panel.message && h("p", { class: panel.ok ? "done" : "error", role: "status" }, panel.message),
    panel.props && bucket && h("div", { class: "actions" }, h("button", { type: "button", disabled: panel.busy, onclick: () => changeProps("DELETE") }, "Reset to defaults")),
    commandBox(panel.lastCommand || curlCommand("GET", path)));
}
