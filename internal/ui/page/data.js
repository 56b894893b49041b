// Buckets, keys, and one key: its values side by side, who saw what, one write, where it lives.

import { h, s, still, bytes, command, count, list, ms, plain, plural } from "./dom.js";
import { colour, render, set, state, up } from "./app.js";
import { bucketsPath, curl, json, keyPath, met, reason, refused, send, text, values } from "./api.js";
import { session } from "./token.js";
import { propsView } from "./props.js";
import { replicas, wheel } from "./wheel.js";

const PAGE = 50, SHOWN = 16 << 10, EDITED = 64 << 10; // keys per page; characters of a value that are drawn, or can be changed: browsers take seconds for more
const d = {
  type: "default", types: null, bucket: "", key: "", buckets: null, keys: null, next: null, total: null, prefix: "", note: "", busy: false,
  read: null, failed: "", explain: null, asked: 0, saw: new Map(), draft: null, wrote: null, sure: false,
  mode: "read", r: 2, w: 2, strict: false,
};
const enc = encodeURIComponent;

/** What was typed and not written, by path. The page keeps all of it: it is as much as somebody can type. */
const typed = new Map();
const here = () => keyPath(d.bucket, d.key, d.type);

/** Whether a browser takes the bucket or the key for a step in the path, and asks for something else. */
const step = () => [d.bucket, d.key].some((x) => x === "." || x === "..");

/** Takes note that somebody has changed the draft. Only a write or a word of theirs ends it. */
function keep() {
  d.draft.typed = true;
  typed.set(here(), d.draft);
  render();
}

function forget() {
  typed.delete(here());
  d.draft = null;
}

addEventListener("beforeunload", (e) => { if (typed.size) e.preventDefault(); });

/** Follows the address: #/data/BUCKET/KEY, with ?type=TYPE for other types than the default. */
export function openData(bucket = "", key = "", type = "default") {
  const other = type !== d.type;
  if (other) Object.assign(d, { buckets: null });
  if (other || bucket !== d.bucket) Object.assign(d, { keys: null, next: null, total: null, prefix: "", note: "" });
  if (other || bucket !== d.bucket || key !== d.key) Object.assign(d, { read: null, failed: "", explain: null, draft: null, wrote: null, sure: false });
  Object.assign(d, { type, bucket, key });
  d.draft ||= typed.get(here()) || null;
  if (key && !d.read && !step()) load();
}

/** Whether an answer says what the key holds. */
const answered = (r) => r.status > 0 && r.status < 500 && r.status !== 403 && r.status !== 429;

/** Reads the key, and reports whether a node answered for it. What was read before stays if none does. */
async function load(query = "") {
  const path = here();
  const [read] = await Promise.all([send("GET", path + query, { headers: { Accept: "multipart/mixed, */*;q=0.5" } }), explain()]);
  if (path !== here() || read.status === 401) return false; // signing in reads it
  const ok = answered(read);
  d.failed = ok ? "" : reason(read);
  if (ok || !d.read) {
    read.values = read.status === 200 || read.status === 300 ? values(read) : [];
    d.read = read;
    if (!d.draft?.typed) d.draft = null;
  }
  render();
  return ok;
}

async function explain() {
  const path = here(), { bucket, key } = d;
  d.asked = Date.now();
  const e = await lookUp(bucket, key, `${d.type === "default" ? "" : `&type=${enc(d.type)}`}&r=${d.r}&w=${d.w}${d.strict ? "&sloppy_quorum=false" : ""}`);
  if (path !== here()) return;
  d.explain = e;
  render();
}

/** /cluster/explain, with what all copies together say. */
export async function lookUp(bucket, key, levels = "&r=2&w=2") {
  const e = await json(`/cluster/explain?bucket=${enc(bucket)}&key=${enc(key)}${levels}`);
  return e && { ...e, ...merged(e) };
}

const id = (dot) => `${dot.run}.${dot.epoch}.${dot.counter}`;

/** What all copies together say: the clock, and the values that none of them knows to be replaced. */
function merged(e) {
  const clock = new Map(), live = new Map(), copies = e.owners.filter((o) => !o.error);
  const covers = (o, dot) => (o.clock || []).some((c) => c.run === dot.run && c.epoch === dot.epoch && c.counter >= dot.counter);
  for (const o of copies) {
    for (const c of o.clock || []) {
      const a = `${c.run}.${c.epoch}`;
      clock.set(a, { ...c, counter: Math.max(c.counter, clock.get(a)?.counter || 0) });
    }
    for (const x of o.siblings || []) if (copies.every((p) => !covers(p, x.dot) || (p.siblings || []).some((y) => y.vtag === x.vtag))) live.set(x.vtag, x);
  }
  const sorted = [...live.values()].sort((a, b) => a.time.localeCompare(b.time) || a.dot.counter - b.dot.counter);
  return { clock, covers, live: sorted.map((x, i) => ({ ...x, letter: x.deleted ? "deleted" : String.fromCharCode(65 + i % 26) + (i < 26 ? "" : Math.floor(i / 26) + 1) })) };
}

const letter = (tag) => d.explain?.live.find((x) => tag.startsWith(x.vtag))?.letter || "";

/** The member that took a write; a run is one life of its process. */
function writer(run) {
  for (const n of state.nodes.values()) if (n.runs?.includes(run)) return n.name;
  return null;
}

// ---- the list -------------------------------------------------------------------------------

const keysPath = (next) => `${bucketsPath(d.type)}/${enc(d.bucket)}/keys?keys=true&limit=${PAGE}${d.prefix ? `&prefix=${enc(d.prefix)}` : ""}${next ? `&continuation=${enc(next)}` : ""}`;

async function listBuckets() {
  Object.assign(d, { busy: true, note: "" });
  render();
  const r = await send("GET", `${bucketsPath(d.type)}?buckets=true`);
  d.busy = false;
  d.types = (await json("/types"))?.types || ["default"];
  if (r.status === 200) d.buckets = JSON.parse(text(r.data)).buckets.sort();
  else d.note = reason(r);
  render();
}

async function listKeys(next) {
  Object.assign(d, { busy: true, note: "" });
  render();
  const r = await send("GET", keysPath(next));
  d.busy = false;
  if (r.status === 200) {
    const got = JSON.parse(text(r.data));
    d.keys = next ? [...d.keys, ...got.keys] : got.keys;
    d.next = got.continuation || null;
    if (!next) d.total = null;
  } else d.note = reason(r);
  render();
}

async function countKeys() {
  const r = await send("GET", `${bucketsPath(d.type)}/${enc(d.bucket)}/keys?keys=count${d.prefix ? `&prefix=${enc(d.prefix)}` : ""}`);
  d.total = r.status === 200 ? JSON.parse(text(r.data)).count : null;
  if (r.status !== 200) d.note = reason(r);
  render();
}

const address = (...names) => `#/data/${names.map(enc).join("/")}${d.type === "default" ? "" : `?type=${enc(d.type)}`}`;
const go = (...names) => { location.hash = address(...names); };
const field = (e, name) => e.currentTarget.elements[name].value;

/** The keys: beside a value that is open, else in the middle of the page. */
function keysOf() {
  return [
    h("div", { class: "bar" }, h("h2", {}, "Keys of ", h("bdi", {}, plain(d.bucket))), d.keys && h("button", { type: "button", class: "quiet", onclick: countKeys }, d.total == null ? "Count" : `${count(d.total)} in all`)),
    h("form", { class: "inline", onsubmit(e) { e.preventDefault(); d.prefix = field(e, "prefix"); listKeys(); } },
      h("input", { name: "prefix", value: d.prefix, placeholder: "begins with…", "aria-label": "Keys that begin with", autocomplete: "off", spellcheck: "false" }), h("button", {}, "List")),
    d.keys && h("ul", { class: "names mono" }, d.keys.map((k) => h("li", {}, h("a", { href: address(d.bucket, k), dir: "auto", "aria-current": k === d.key && "true" }, plain(k))))),
    d.keys && !d.keys.length && h("p", { class: "soft" }, "No key."),
    d.next && h("button", { type: "button", onclick: () => listKeys(d.next) }, `Next ${PAGE}`),
    command(curl("GET", keysPath()))];
}

function browser() {
  return h("aside", { class: "browser" },
    h("form", { onsubmit(e) { e.preventDefault(); const b = field(e, "bucket"), k = field(e, "key"); if (b) go(...(k ? [b, k] : [b])); } },
      h("label", {}, "Bucket", h("input", { name: "bucket", "data-key": d.bucket, value: d.bucket, autocomplete: "off", spellcheck: "false", required: true })),
      h("label", {}, "Key", h("input", { name: "key", "data-key": d.key, value: d.key, autocomplete: "off", spellcheck: "false" })),
      h("button", { class: "main" }, "Open")),
    h("div", { class: "bar" }, h("h2", {}, "Buckets"), h("button", { type: "button", class: "quiet", onclick: listBuckets }, d.buckets ? "Again" : "List them")),
    d.types?.length > 1 && h("label", {}, "Type", h("select", { onchange(e) { const type = e.currentTarget.value; openData("", "", type); go(); listBuckets(); } }, d.types.map((t) => h("option", { selected: t === d.type }, t)))),
    d.buckets ? h("ul", { class: "names" }, d.buckets.map((b) => h("li", {}, h("a", { href: address(b), dir: "auto", "aria-current": b === d.bucket && "true" }, plain(b))))) : h("p", { class: "soft" }, "A list reads the whole store, so it waits until you ask."),
    d.bucket && d.key && keysOf(),
    d.busy && h("p", { class: "soft" }, "Listing…"), d.note && h("p", { class: "wrong", role: "alert" }, d.note));
}

// ---- a value --------------------------------------------------------------------------------

const drawn = new WeakMap(); // value -> what of it is drawn

function readable(v) {
  if (!drawn.has(v)) {
    const r = draws(v);
    drawn.set(v, { ...r, lines: new Set(r.text.split("\n").map(bare)) });
  }
  return drawn.get(v);
}

function draws(v) {
  const t = textOf(v.data);
  if (t == null) return { text: hex(v.data.slice(0, 1024)), cut: v.data.length > 1024, raw: true };
  if (t.length > SHOWN) return { text: t.slice(0, SHOWN), cut: true };
  if (v.type.includes("json")) try { return { text: JSON.stringify(JSON.parse(t), null, 2) }; } catch { /* shown as it is */ }
  return { text: t };
}

function textOf(data) {
  try { const t = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data); return t.includes("\0") ? null : t; } catch { return null; }
}

function hex(data) {
  const rows = [];
  for (let i = 0; i < data.length; i += 8) rows.push(i.toString(16).padStart(4, "0") + "  " + [...data.slice(i, i + 8)].map((b) => b.toString(16).padStart(2, "0")).join(" "));
  return rows.join("\n");
}

/** Drawn anew only when something else is known of the value: there may be a hundred, and they redraw as somebody types. */
function card(v, all) {
  const known = d.explain?.live.find((x) => v.tag.startsWith(x.vtag)), by = known && writer(known.dot.run);
  return still([v, known?.letter, by, by && colour(by)], () => cardOf(v, all.filter((o) => o !== v), known, by));
}

/** A browser sends no token for an image. A data: URL has no origin; a blob: URL of an SVG could run script in ours. */
const imageURL = (v) => session.token ? `data:${v.type.split(/[;,]/)[0]};base64,${btoa(Array.from(v.data, (b) => String.fromCharCode(b)).join(""))}` : `${here()}?vtag=${enc(v.tag)}`;

function cardOf(v, others, known, by) {
  const r = readable(v), elsewhere = others.map((o) => readable(o).lines);
  return h("article", { class: `value ${by ? colour(by) : ""}` },
    h("header", {}, known && h("b", { class: "letter" }, known.letter), h("span", {}, by ? `taken by ${by}` : "taken by an earlier run", h("br"), h("small", {}, v.time ? `${new Date(v.time).toLocaleString("en-GB")}, ` : "", `${bytes(v.data.length)}, ${v.type}`))),
    v.type.startsWith("image/") && h("img", { src: imageURL(v), alt: `Value ${known?.letter || ""} as a picture` }),
    h("pre", { tabindex: 0, dir: "auto", "aria-label": `Value ${known?.letter || ""}` }, r.text.split("\n").map((line, i) => [i ? "\n" : "", elsewhere.length && elsewhere.some((o) => !o.has(bare(line))) ? h("mark", {}, line) : line])),
    r.cut && h("small", {}, "The beginning."),
    !!v.expires && h("dl", {}, h("dt", {}, "expires"), h("dd", {}, v.expires)),
    v.meta.length > 0 && h("dl", {}, v.meta.map(([k, x]) => [h("dt", {}, k.replace(/^x-riak-(meta|index)-/, "")), h("dd", {}, x)])),
    others.length > 0 && h("button", { type: "button", onclick: () => draft(text(v.data), v, `only ${known?.letter || "this one"}`) }, `Take ${known?.letter || "this one"}`));
}

const bare = (line) => line.trim().replace(/,$/, "");

/** What can be changed as text; else a file takes its place, or the value itself. */
function editable(w, value) {
  const raw = value && readable(value).raw ? "no text" : w.text.length > EDITED ? "too long to be changed here" : "";
  return raw ? { ...w, text: "", how: "", raw } : w;
}

/** One proposal out of all siblings: the same rules as the server's resolve=. */
function proposal(vs) {
  if (!vs.length) return { text: "", type: "text/plain", how: "" };
  if (vs.length === 1) return { text: text(vs[0].data), type: vs[0].type, how: "" };
  const texts = vs.map((v) => text(v.data)), type = vs[0].type;
  try {
    const all = texts.map((t) => JSON.parse(t)), kind = (f) => all.every(f);
    if (kind(Array.isArray)) return { text: JSON.stringify([...new Map(all.flat().map((x) => [JSON.stringify(x), x])).values()]), type, how: "every element of all" };
    if (kind((x) => typeof x === "number")) return { text: String(Math.max(...all)), type, how: "the greatest" };
    if (kind((x) => x && typeof x === "object")) return { text: JSON.stringify(Object.assign({}, ...vs.toSorted((a, b) => a.time - b.time).map((v) => JSON.parse(text(v.data))))), type, how: "the fields of all, later ones win" };
  } catch { /* no JSON */ }
  return { text: [...new Set(texts.flatMap((t) => t.split("\n")))].join("\n"), type, how: "the lines of all" };
}

function parses(t) { try { JSON.parse(t); return true; } catch { return false; } }

let drafts = 0;

function draft(t, value, how) {
  const was = d.draft?.typed && !d.draft.was ? d.draft : d.draft?.was;
  d.draft = { ...editable({ text: t, type: value.type, how }, value), of: value, blind: false, n: ++drafts, was };
  if (d.draft.raw) d.draft.file = new Blob([value.data]);
  if (was) keep();
  render();
}

/** The headers of a write. Metadata stay with the value that they belong to; a node keeps only what is sent. */
function heads(w) {
  const context = d.read.headers.get("X-Riak-Vclock"), of = w.blind ? [] : w.of ? [w.of] : d.read.values;
  // What replaces values that end, ends with the last of them.
  const expires = of.every((v) => v.expires) && of.map((v) => v.expires).sort((a, b) => Date.parse(b) - Date.parse(a))[0];
  return { "Content-Type": w.type, ...(expires && { "X-Cartwheel-Expires": expires }), ...Object.fromEntries(of.flatMap((v) => v.meta)), ...(context && !w.blind && { "X-Riak-Vclock": context }) };
}

async function write(method) {
  const path = here(), { blind, text: body } = d.draft, before = d.explain, context = d.read.headers.get("X-Riak-Vclock");
  const headers = method === "PUT" ? heads(d.draft) : context ? { "X-Riak-Vclock": context } : {};
  const r = await send(method, path, { headers, body: method === "PUT" ? d.draft.file || body : undefined });
  const wrote = { ok: r.status >= 200 && r.status < 300, text: r.status === 204 ? `Done: ${met(r.receipt, "confirmed")}, ${ms(r.took)}.` : refused(r) };
  if (wrote.ok && method === "PUT" && typed.get(path)?.text === body) typed.delete(path); // unless somebody typed on meanwhile
  if (path !== here()) return;
  d.sure = false;
  if (wrote.ok) {
    if (!typed.has(path)) d.draft.typed = false;
    await load("?r=all") || await load();
    if (path !== here()) return;
    const fresh = (d.explain?.live || []).filter((x) => !before?.live.some((y) => y.vtag === x.vtag));
    if (fresh.length === 1) d.saw.set(id(fresh[0].dot), blind ? [] : (before?.live || []).map((x) => id(x.dot)));
  }
  d.wrote = wrote;
  render();
}

function editor(vs) {
  if (!d.draft) { const p = editable(proposal(vs), vs.find((v) => readable(v).raw)); d.draft = { ...p, blind: false, n: ++drafts }; }
  const w = d.draft, context = d.read.headers.get("X-Riak-Vclock"), many = vs.length > 1;
  const rows = Math.min(12, Math.max(3, w.text.split("\n", 12).length + 1));
  w.crlf ??= /\r\n/.test(w.text) && !/[^\r]\n/.test(w.text);
  const ends = (t) => w.crlf ? t.replaceAll("\n", "\r\n") : t; // browsers edit texts with LF alone
  return h("section", { class: "editor" },
    h("h2", {}, many ? "Make one value of them" : vs.length ? "Replace it" : "Write it"),
    w.how && h("p", { class: "soft" }, w.typed && !w.was ? "This is what you typed." : `Proposed: ${w.how}. Change it as you like.`),
    w.raw ? h("label", {}, `This value is ${w.raw}: ${w.file && !w.file.name ? "write it as it is, or choose a file." : "choose a file to put in its place."}`, h("input", { type: "file", onchange(e) { w.file = e.currentTarget.files[0]; w.type = w.file?.type || w.type; keep(); } }))
      : still([w, rows], () => h("textarea", { "data-key": String(w.n), rows, dir: "auto", spellcheck: "false", "aria-label": "The new value", oninput(e) { w.text = ends(e.currentTarget.value); keep(); } }, w.text)),
    h("label", { class: "type" }, "Content type", h("input", { "data-key": String(w.n), value: w.type, spellcheck: "false", autocomplete: "off", oninput(e) { w.type = e.currentTarget.value; keep(); } })),
    w.type.includes("json") && !w.raw && !parses(w.text) && h("p", { class: "wrong" }, "This is not valid JSON."),
    context && h("label", { class: "check" }, h("input", { type: "checkbox", checked: !w.blind, onchange(e) { w.blind = !e.currentTarget.checked; render(); } }),
      h("span", {}, "Send the context: say what you have read", h("small", {}, w.blind ? "Without it the write knows of nothing and stands beside what is there." : many ? `The write replaces ${vs.length > 2 ? `all ${vs.length}` : "both"}, and nothing written since.` : "The write replaces what is shown, and nothing written since."))),
    h("div", { class: "actions" },
      h("button", { type: "button", class: "main", disabled: w.raw && !w.file, onclick: () => write("PUT") }, many && !w.blind ? "Write once" : "Write"),
      vs.length > 0 && (d.sure ? [h("button", { type: "button", onclick() { d.sure = false; render(); } }, "Keep"), h("button", { type: "button", class: "danger", onclick: () => write("DELETE") }, "Yes, delete")] // where a second click falls, nothing is deleted
        : h("button", { type: "button", onclick() { d.sure = true; render(); } }, "Delete…")),
      w.was ? h("button", { type: "button", class: "quiet", onclick() { d.draft = w.was; keep(); } }, "Back to what I typed")
        : w.typed && h("button", { type: "button", class: "quiet", onclick() { forget(); render(); } }, "Drop what I typed"),
      d.wrote && h("span", { role: "status", class: d.wrote.ok ? "done" : "wrong" }, d.wrote.text)),
    command(d.sure ? curl("DELETE", here(), { headers: context ? { "X-Riak-Vclock": context } : {} }) : curl("PUT", here(), { headers: heads(w), body: w.raw ? w.file || {} : w.text })));
}

// ---- who saw what ---------------------------------------------------------------------------

/** Columns for what was replaced, what stands now, and the write to come; a line for each node's writes. */
function graph(e, blind, lossy) {
  const W = 400, NOW = 226, NEXT = 350, ROW = 34, PAST = 3;
  const lanes = [...e.clock.values()].map((c) => ({ ...c, live: e.live.filter((x) => x.dot.run === c.run && x.dot.epoch === c.epoch) }))
    .sort((a, b) => b.live.length - a.live.length).slice(0, 6);
  const at = new Map();
  let y = 40;
  const rows = lanes.map((l) => {
    const mid = y + Math.max(0, l.live.length - 1) * ROW / 2, name = writer(l.run) || "earlier run";
    l.live.forEach((x, i) => at.set(id(x.dot), [NOW, y + i * ROW]));
    const gone = [];
    for (let k = l.counter; k > 0 && gone.length < PAST; k--) if (!l.live.some((x) => x.dot.counter === k)) gone.push(k);
    gone.forEach((k, i) => at.set(id({ ...l, counter: k }), [NOW - 52 - i * 34, mid]));
    const more = l.counter - l.live.length - gone.length;
    y += Math.max(1, l.live.length) * ROW;
    return { ...l, mid, name, gone, more };
  });
  const height = y - 14, middle = (40 + y - ROW) / 2, edges = [];
  const edge = (from, to, c) => from && to && edges.push(s("path", { class: `saw ${c}`, d: `M${from[0] - 12} ${from[1]}C${from[0] - 34} ${from[1]} ${to[0] + 34} ${to[1]} ${to[0] + 11} ${to[1]}` }));
  for (const x of e.live) {
    const known = d.saw.get(id(x.dot));
    if (known) known.forEach((o) => edge(at.get(id(x.dot)), at.get(o), ""));
    else if (e.live.length === 1 && !lossy) rows.forEach((l) => l.gone.length && edge(at.get(id(x.dot)), at.get(id({ ...l, counter: l.gone[0] })), ""));
    if (!blind) edge([NEXT, middle], at.get(id(x.dot)), "next");
  }
  const words = e.live.length > 1 ? `${list(e.live.map((x) => x.letter))} were written without knowing of each other, so both are kept.`.replace("both", e.live.length > 2 ? "all" : "both")
    : lossy ? "This bucket keeps the last write only: what was written at the same time is lost."
    : e.live.length ? "One value: its writer had read all that came before." : "Nothing was written yet.";
  return h("section", { class: "seen" }, h("h2", {}, "Who had seen what"), h("p", { class: "soft" }, words),
    s("svg", { class: "graph", viewBox: `0 0 ${W} ${height}`, role: "img", "aria-label": `${words} ${blind ? "Your write would stand beside them." : "Your write would replace them."}` },
      [["replaced", NOW - 52], ["now", NOW], ["your write", NEXT]].map(([t, x]) => s("text", { x, y: 14, "text-anchor": "middle", class: "axis" }, t)),
      rows.map((l) => [s("text", { x: 0, y: l.mid + 4, class: "lane" }, l.name),
        l.more > 0 && s("text", { x: NOW - 52 - l.gone.length * 34 + 10, y: l.mid + 4, "text-anchor": "end", class: "axis" }, `${l.more} more`)]),
      edges,
      rows.map((l) => [l.gone.map((k) => { const [x, py] = at.get(id({ ...l, counter: k })); return s("circle", { cx: x, cy: py, r: 6, class: `gone ${colour(l.name)}` }, s("title", {}, `write ${k} of ${l.name}, replaced`)); }),
        l.live.map((x) => { const [px, py] = at.get(id(x.dot)); return s("g", { class: `dot ${colour(l.name)}` }, s("circle", { cx: px, cy: py, r: 12 }), s("text", { x: px, y: py + 4.5, "text-anchor": "middle" }, x.deleted ? "×" : x.letter)); })]),
      s("circle", { cx: NEXT, cy: middle, r: 12, class: "you" })),
    h("p", { class: "soft" }, h("small", {}, "A line leads from a write to what its writer had read.")));
}

// ---- where it lives -------------------------------------------------------------------------

/** What the node foretells of a read or a write, in words. */
export function predict(e, mode) {
  const o = e[mode], asked = o.asked, stand = o.stand_ins, away = e.owners.map((x) => x.name).filter((name) => !up(name));
  if (mode === "write") {
    const who = [asked.length && `${list(asked)} store${asked.length === 1 ? "s" : ""} it`, stand.length && `${list(stand)} keep${stand.length === 1 ? "s" : ""} it for ${list(away.slice(0, stand.length))}`].filter(Boolean).join("; ");
    return o.ok ? { level: stand.length ? "warn" : "good", title: `204: written, with ${plural(asked.length + stand.length, "copy", "copies")} in reach.`, text: `${who}.`, stand, asked }
      : { level: "bad", title: `503: only ${o.got} of the ${o.want} can confirm.`, text: `${who ? `${who} all the same, so it may show up later. ` : ""}Lower W, or let others stand in.`, stand, asked };
  }
  if (!o.ok) {
    return { level: o.perhaps ? "warn" : "bad", stand, asked, title: `${o.perhaps ? "Only" : "503: only"} ${o.got} of the ${o.want} owners answer.`,
      text: o.perhaps ? "It succeeds if nodes that stand in keep a write for those away; else 503." : "Lower R, or let others stand in." };
  }
  const missed = e.live.filter((x) => o.may_miss?.includes(x.vtag)), what = e.live.filter((x) => !x.deleted);
  const result = !what.length ? "404: there is no value" : what.length > 1 ? `300: ${list(what.map((x) => x.letter))}, side by side` : `200: ${what[0].letter}`;
  const there = e.owners.filter((x) => x.alive && !x.error);
  return missed.length ? { level: "warn", asked, stand, title: `It may miss ${list(missed.map((x) => x.letter))}.`, text: `${missed.length > 1 ? "They are" : "It is"} not on enough copies yet for this R.` }
    : { level: "good", asked, stand, title: `${result}.`, text: there.some((x) => x.digest !== there[0].digest) ? "Copies differ, but any of them that are asked know everything together." : "All copies that answer are the same." };
}

/** The picture of a key's copies; also used by the lab. */
export function picture(e, p) {
  const holds = (o) => o.error || !up(o.name) ? "" : o.missing ? "none" : e.live.filter((x) => o.siblings?.some((y) => y.vtag === x.vtag)).map((x) => x.deleted ? "×" : x.letter).join(" ") || "old";
  const spots = e.preference.slice(0, Math.max(e.owners.length, 7)).map((name, i) => {
    const o = e.owners[i], copy = o ? holds(o) : "";
    const role = !up(name) ? "away" : p.asked.includes(name) ? "asked" : p.stand.includes(name) ? "stands" : o ? "idle" : "other";
    return { name, role, copy, title: `${name}: ${o ? `owner ${i + 1}, ${o.error || !up(name) ? "away" : `holds ${copy}`}` : role === "stands" ? "stands in" : "no owner of this key"}` };
  });
  return wheel({ ring: state.ring, up, colour, part: e.partition, alone: true, label: `Partition ${e.partition}: ${spots.map((x) => x.title).join("; ")}`, hub: replicas(e.partition, state.ring.owners.length, spots, colour) });
}

function place(e) {
  const p = predict(e, d.mode), pick = (change) => { Object.assign(d, change); explain(); };
  const slider = (name, v, mode, words) => h("label", { class: "slide" }, h("span", {}, h("b", {}, `${name} = ${v}`), ` ${words}`), h("input", { type: "range", min: 1, max: e.n, value: v, oninput: (x) => pick({ [name.toLowerCase()]: Number(x.currentTarget.value), mode }) }));
  const query = d.mode === "read" ? `?r=${d.r}${d.strict ? "&sloppy_quorum=false" : ""}` : `?w=${d.w}${d.strict ? "&sloppy_quorum=false" : ""}`;
  const meets = d.r + d.w > e.n;
  return h("section", { class: "place" }, h("h2", {}, "Where it lives"),
    h("p", { class: "soft" }, `Partition ${e.partition}, owned by ${list(e.owners.map((o) => o.name))}.`),
    state.ring && still([e, d.mode, state.ring, state.nodes], () => picture(e, p)),
    h("div", { class: "tabs", role: "group", "aria-label": "Kind of request" }, ["read", "write"].map((m) => h("button", { type: "button", "aria-pressed": String(d.mode === m), onclick: () => pick({ mode: m }) }, `A ${m} now`))),
    h("div", { class: `says ${p.level}`, role: "status" }, h("p", {}, h("i", { class: "mark" }), h("b", {}, p.title)), h("p", {}, p.text)),
    slider("R", d.r, "read", "copies answer a read"), slider("W", d.w, "write", "copies confirm a write"),
    h("label", { class: "check" }, h("input", { type: "checkbox", checked: d.strict, onchange: (x) => pick({ strict: x.currentTarget.checked }) }), h("span", {}, "Only owners count, nobody stands in")),
    h("p", { class: "soft" }, meets ? `R + W is more than ${e.n}: such a read meets every such write${d.strict ? "." : ", as long as owners take part in both."}` : `R + W is not more than ${e.n}: a read may miss the latest write.`),
    d.mode === "read" && h("div", { class: "actions" }, h("button", { type: "button", onclick: () => load(query) }, `Read with R = ${d.r}`)),
    command(d.mode === "read" ? curl("GET", here() + query, { show: "-si" }) : curl("PUT", here() + query, { headers: { "Content-Type": d.draft?.type || "text/plain" }, body: d.draft?.text ?? "" })));
}

// ---- the view -------------------------------------------------------------------------------

export function dataView() {
  if (d.key && d.read && d.read.status !== 403 && Date.now() - d.asked > 1900) explain();
  return h("div", { class: `data${d.key ? " open" : ""}` }, browser(), d.key ? object() : h("section", { class: "empty" }, h("h1", {}, plain(d.bucket) || "Data"), d.bucket ? [keysOf(), propsView(d.type, d.bucket)] : [h("p", { class: "soft" }, "Name a bucket and a key, or list what there is."), d.type !== "default" && propsView(d.type, "")]));
}

function object() {
  const { read: r, explain: e } = d, name = h("h1", {}, h("small", {}, h("bdi", {}, plain(d.bucket)), " / "), h("bdi", {}, plain(d.key)));
  if (step()) return h("section", {}, name, h("p", { class: "soft" }, "Browsers take one dot or two for a step in a path, so this page cannot ask for it. A terminal can:"), command(`cartwheel get ${d.bucket} ${d.key} --endpoint ${location.origin}`));
  if (!r) return h("section", {}, name, h("p", { class: "soft" }, "Reading…"));
  if (r.status === 403) return h("section", {}, name, h("p", { class: "wrong", role: "alert" }, refused(r)), h("p", { class: "soft" }, "Sign out to use another token."));
  const vs = r.values, what = vs.length > 1 ? `${vs.length} values stand side by side` : vs.length ? "One value" : r.status === 404 ? r.headers.get("X-Riak-Deleted") ? r.headers.get("X-Cartwheel-Receipt")?.includes("expired=") ? "Expired" : "Deleted" : "Nothing here yet" : `Not read: ${reason(r)}`;
  const now = e?.live.filter((x) => !x.deleted).map((x) => x.vtag), stale = now && answered(r) && (now.length !== vs.length || !vs.every((v) => now.some((t) => v.tag.startsWith(t))));
  return h("div", { class: "object" },
    h("section", {}, name,
      h("p", { class: "soft" }, `${what}. ${r.receipt ? `${met(r.receipt, "answered")}, ${ms(r.took)}.` : ""} `, h("button", { type: "button", class: "quiet", onclick: () => load() }, "Read again")),
      d.failed && answered(r) && h("p", { class: "wrong", role: "alert" }, `Not read: ${d.failed}. What is below was read before.`),
      stale && h("p", { class: "notice", role: "status" }, "The copies hold something else by now. ", h("button", { type: "button", onclick: () => load() }, "Read again"))),
    vs.length > 0 && h("div", { class: "values" }, vs.map((v) => card(v, vs))),
    h("div", { class: "halves" }, h("div", { class: "stack" }, answered(r) && editor(vs), e && still([e, d.draft?.blind, state.nodes], () => graph(e, d.draft?.blind, r.receipt?.lossy))), e && place(e)));
}
