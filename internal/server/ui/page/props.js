// The properties of a bucket, or of a type: shown in words, changed one at a time.

import { h, command } from "./dom.js";
import { render } from "./app.js";
import { curl, parsed, propsPath, reason, refused, send, text } from "./api.js";

const LEVELS = ["one", "quorum", "all"], YES = [true, false];

/** For each property, its label and either its choices or the type of its input field. */
const KNOWN = {
  n_val: ["Replicas per key", "number"],
  r: ["Read quorum", LEVELS],
  w: ["Write quorum", LEVELS],
  dw: ["Durable write quorum", ["default", ...LEVELS]],
  pr: ["Owners required for a read", "number"],
  pw: ["Owners required for a write", "number"],
  sloppy_quorum: ["Count fallback nodes in quorums", YES],
  ttl: ["Time to live (0 for no expiry)", "text"],
  allow_mult: ["Keep concurrent writes as siblings", YES],
  last_write_wins: ["Last write wins", YES],
  resolve: ["Resolve siblings on read", ["siblings", "lww", "union", "max", "json_merge"]],
  require_context: ["Require a context to overwrite", YES],
  read_repair: ["Read repair, relative to the response", ["before", "after"]],
};

/** @type {(props: Object<string, any>) => boolean} */
export const keepsSiblings = (props) => props.allow_mult && !props.last_write_wins;

/** @returns {?Object<string, any>} The properties that propsView has last shown, or null while they are loading. */
export const currentProps = () => p.props;

/** @type {(name: string) => any} A node reports an unset dw as "quorum", although it then follows w. */
const valueOf = (name) => name === "dw" && p.props.dw_follows_w ? "default" : p.props[name];

/** @type {(response: import("./api.js").Reply) => string} */
const describeFailure = (response) => response.status === 400 && text(response.data).includes("not_seconds_or_duration")
  ? "The TTL was not changed. Enter a number of seconds, or a duration such as 30m, 1h30m or 7d, up to 100 years." : refused(response);

const EVERY = 4000; // ms, after which they are read again: others change them too
const p = { path: "", props: null, asked: 0, busy: false, said: "", unread: false, ok: true, last: null };

async function read(path) {
  if (path !== p.path) Object.assign(p, { path, props: null, said: "", last: null });
  p.asked = Date.now();
  const r = await send("GET", path);
  if (path !== p.path) return false;
  const props = parsed(r)?.props;
  if (!props) Object.assign(p, { said: `The properties could not be loaded: ${reason(r)}`, unread: true, ok: false });
  else Object.assign(p, { props }, p.unread && { said: "", unread: false });
  render();
  return !!props;
}

async function change(method, body) {
  const path = p.path;
  p.busy = true;
  p.last = curl(method, path, { headers: body ? { "Content-Type": "application/json" } : {}, body });
  render();
  const r = await send(method, path, { headers: { "Content-Type": "application/json" }, body });
  p.busy = false;
  const ok = r.status === 204, last = p.last;
  const said = ok ? r.headers.get("X-Cartwheel-Warning") || "The change was saved and sent to all nodes that are up." : describeFailure(r);
  if (path === p.path && await read(path) && path === p.path) Object.assign(p, { said, ok, last });
  render();
}

const word = (v) => v === true ? "yes" : v === false ? "no" : v === "default" ? "follows w" : String(v);

function control(name, value, choices) {
  const label = KNOWN[name][0], set = (v) => change("PUT", JSON.stringify({ props: { [name]: v } }));
  // Not disabled meanwhile: that would take the focus from whoever uses the keyboard.
  if (typeof choices === "string") {
    const onchange = async ({ currentTarget: el }) => {
      const entered = el.value.trim();
      await set(/^\d*$/.test(entered) ? Number(entered) : entered);
      el.value = p.props?.[name] ?? el.value;
    };
    // A word such as "quorum" would be invisible in a number field.
    const field = choices === "number" && typeof value === "number" ? { type: "number", min: 0, max: 64 } : { spellcheck: "false", autocomplete: "off" };
    return h("input", { ...field, value, "data-key": name, "aria-label": label, onchange });
  }
  const all = choices.includes(value) ? choices : [...choices, value];
  return h("select", { "data-key": name, "aria-label": label, onchange: (e) => set(all[e.currentTarget.selectedIndex]) },
    all.map((c) => h("option", { selected: c === value }, word(c))));
}

/** The section for a bucket; without one for its type. */
export function propsView(type, bucket) {
  const path = propsPath(type, bucket);
  if (path !== p.path || (!p.busy && Date.now() - p.asked > EVERY)) read(path);
  return h("section", { class: "props" }, h("h2", {}, bucket ? "Bucket properties" : `Properties of the bucket type ${type}`),
    h("p", { class: "soft" }, "Changes take effect immediately."),
    p.props && h("dl", { class: "settings" }, Object.entries(KNOWN).filter(([name]) => name in p.props).map(([name, [label, choices]]) =>
      [h("dt", {}, label, h("small", {}, name)), h("dd", {}, control(name, valueOf(name), choices))])),
    p.said && h("p", { class: p.ok ? "done" : "wrong", role: "status" }, p.said),
    p.props && bucket && h("div", { class: "actions" }, h("button", { type: "button", disabled: p.busy, onclick: () => change("DELETE") }, "Reset to defaults")),
    command(p.last || curl("GET", path)));
}
