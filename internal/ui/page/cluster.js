// The first view: verdict, ring, members, charts, repair, events.

import { h, still, ago, bytes, clock, count, ms, plural } from "./dom.js";
import { colour, heard, set, up } from "./app.js";
import { wheel, words } from "./wheel.js";
import { chart } from "./charts.js";
import { copiesUp, hintsFor } from "./verdict.js";

export function clusterView(state, v) {
  if (!state.cluster) return verdictBox(v);
  return [
    verdictBox(v),
    // Who points at the wheel moves nothing else, and who points at a chart only the charts.
    h("div", { class: "duo" }, ringBox(state), still([state.round, state.pick], () =>
      h("div", { class: "stack" }, members(state), h("div", { class: "pair" }, repair(state), events(state))))),
    still([state.round, state.pick, state.span, state.cursor], () => charts(state)),
  ];
}

function verdictBox(v) {
  return h("section", { class: `verdict ${v.level}` },
    h("h1", {}, h("i", { class: "mark" }), v.title),
    v.reasons.map((r) => h("p", {}, r.text, r.act && [" ", h("strong", {}, r.act)])));
}

function ringBox(state) {
  const { ring, cluster: c, pick, part } = state;
  if (!ring) return h("section", { class: "ring" }, h("h2", {}, "Ring"), h("p", { class: "soft" }, `${c.partitions} partitions. This node does not tell who owns which (no /cluster/ring).`));
  const levels = copiesUp(ring, up), alive = c.members.filter((m) => up(m.name)).length;
  const hub = part != null ? [[`Partition ${part}`, "head"], ...ring.owners[part].map((m, i) => [`${ring.members[m]}${up(ring.members[m]) ? "" : ", away"}`, "small"])]
    : pick ? [[pick, "big"], [`${plural(c.members.find((m) => m.name === pick)?.partitions || 0, "copy", "copies")}`, "small"], [up(pick) ? "answers" : "away", "small"]]
      : [[`${alive}/${c.members.length}`, "big"], ["nodes answer", "small"]];
  return h("section", { class: "ring" },
    wheel({ ring, up, colour, pick, part, marks: state.marks == null ? [] : levels[state.marks], hub: words(hub), label: "Ring: partitions by owner", onpart: (p) => set({ part: p }) }),
    h("div", { class: "levels", role: "group", "aria-label": "Partitions by copies up" },
      levels.map((l, k) => (l.length || k === ring.n) && h("button", { type: "button", class: k === ring.n ? "good" : k > ring.n / 2 ? "warn" : "bad", "aria-pressed": String(state.marks === k), onclick: () => set({ marks: state.marks === k ? null : k }) },
        h("b", {}, l.length), ` with ${k} of ${ring.n} copies up`)).reverse()));
}

function members(state) {
  const { cluster: c, nodes, pick, now, series } = state;
  const rows = c.members.toSorted((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  const cell = (name, value, extra) => h("td", { "data-name": name, class: extra }, value);
  return h("section", {},
    h("h2", {}, "Nodes"),
    h("table", { class: "members" },
      h("thead", {}, h("tr", {}, ["Node", "State", "Share", "Disk free", "Memory", "p50 / p99", "Version", "Up for"].map((t, i) => h("th", { scope: "col", class: i > 1 && i < 6 && "num" }, t)))),
      h("tbody", {}, rows.map((m) => {
        const n = nodes.get(m.name) || {}, alive = up(m.name), last = series[m.name]?.at(-1), fresh = last && now - last[0] < 10;
        const [word, level] = !alive ? ["away", "bad"] : n.fenced || m.storage === "down" ? ["no writes", "bad"] : m.calls === "open" || !heard(m.name) ? [`silent to ${c.node}`, "warn"]
          : m.status === "joining" || m.status === "leaving" ? [m.status, "busy"] : ["answers", "good"];
        return h("tr", { class: alive ? "" : "gone" },
          h("th", { scope: "row" }, h("button", { type: "button", class: "who", "aria-pressed": String(pick === m.name), title: `${m.http}, show alone`, onclick: () => set({ pick: pick === m.name ? null : m.name }) },
            h("i", { class: `swatch ${colour(m.name)}${alive ? "" : " away"}` }), m.name, m.zone && h("small", {}, m.zone))),
          cell("State", [h("i", { class: `mark ${level}` }), word]),
          cell("Share", `${(m.share * 100).toFixed(0)} %`, "num"),
          cell("Disk free", bytes(n.disk_free), "num"),
          cell("Memory", bytes(n.memory), "num"),
          cell("p50 / p99", fresh && last[4] != null ? `${ms(last[4])} / ${ms(last[5])}` : "–", "num"),
          cell("Version", n.version || (n.answers && !n.seen ? "older" : "–")),
          cell("Up for", alive && n.started ? ago(now - n.started) : "–"));
      }))));
}

const peaks = new Map(); // owner -> the most hints seen since it was last without any

/** The open change of the members as a task, with the figures of "cartwheel cluster status". */
function changeTask({ stage, paused, copies, left, seconds_left, waits }) {
  const name = `Change of the members: ${paused ? "paused" : stage}`;
  if (left == null || !copies) return { name, text: waits };
  return { name, done: copies - left, all: copies, text: `${count(left)} of ${plural(copies, "copy", "copies")} left${seconds_left ? `, about ${ago(seconds_left)}` : ""}` };
}

/** What repair has in hand, as tasks with progress. */
function repair(state) {
  const { cluster: c, nodes, now } = state;
  const tasks = state.change?.open ? [changeTask(state.change)] : [], hints = hintsFor(state);
  for (const owner of [...peaks.keys()]) if (!hints.has(owner)) peaks.delete(owner);
  for (const [owner, left] of hints) {
    const most = Math.max(left, peaks.get(owner)?.most || 0), first = peaks.get(owner);
    const p = { most, from: first && first.most === most ? first.from : now };
    peaks.set(owner, p);
    const rate = (most - left) / Math.max(1, now - p.from);
    tasks.push(up(owner)
      ? { name: `Hand ${owner} what it missed`, done: most - left, all: most, text: `${count(left)} of ${plural(most, "write")} left${rate > 0 ? `, about ${ago(left / rate)}` : ""}` }
      : { name: `Keep writes for ${owner}`, text: `${plural(left, "write")} ${left === 1 ? "waits" : "wait"} for its return` });
  }
  const all = nodes.size ? [...nodes.values()].filter((n) => n.answers && n.seen) // one of an older version tells nothing
    : [{ name: c.node, repair: c.repair }];
  const lacks = new Map();
  for (const n of all) {
    const r = n.repair;
    if (r.unsure.length) tasks.push({ name: `${n.name} makes sure of its copies`, text: `${plural(r.unsure.length, "partition")} left; it does not vote there` });
    if (r.rebuilding) tasks.push({ name: `${n.name} scans its store`, text: `${plural(r.rebuilding, "partition")} left` });
    for (const d of r.dirty) lacks.set(d.owner, Math.max(lacks.get(d.owner) || 0, d.partitions.length)); // others mean the same partitions
  }
  for (const [owner, partitions] of lacks) tasks.push({ name: `${owner} lacks writes`, text: `${plural(partitions, "partition")} to compare first` });
  const pairs = all.flatMap((n) => n.repair.verified), total = pairs.reduce((t, p) => t + p.partitions, 0), never = pairs.reduce((t, p) => t + p.never, 0);
  const oldest = Math.max(0, ...pairs.filter((p) => p.never < p.partitions).map((p) => p.oldest_seconds));
  if (never) tasks.push({ name: "First comparison since a start", done: total - never, all: total, text: `${count(total - never)} of ${count(total)} pairs of copies compared` });
  return h("section", {},
    h("h2", {}, "Repair"),
    tasks.length ? h("ul", { class: "tasks" }, tasks.map((t) => h("li", { "data-key": t.name }, h("span", {}, t.name), h("small", {}, t.text), t.all && h("progress", { max: t.all, value: t.done, "aria-label": t.name }))))
      : h("p", { class: "soft" }, total ? `Nothing in hand. All copies were compared within the last ${ago(oldest)}.` : "Nothing in hand."));
}

function charts(state) {
  const { series, pick, now, span, cursor, events } = state;
  const rows = series[pick || "all"];
  const rate = (v) => v == null ? "–" : v >= 100 ? count(v) : v.toFixed(v && v < 10 ? 1 : 0);
  const common = { rows: rows || [], now, span, cursor, events: events.filter((e) => !pick || e.node === pick), oncursor: (t) => set({ cursor: t }) };
  return h("section", { class: "charts" },
    h("div", { class: "bar" }, h("h2", {}, pick ? `Last minutes of ${pick}` : "Last minutes"),
      h("div", { role: "group", "aria-label": "Time shown" }, [300, 900].map((t) => h("button", { type: "button", class: "quiet", "aria-pressed": String(span === t), onclick: () => set({ span: t }) }, `${t / 60} min`)))),
    !rows ? h("p", { class: "soft" }, now ? "No figures yet." : "This node keeps no history (no /cluster/history).") : h("div", { class: "row" },
      chart({ ...common, title: "Requests per second", format: rate, lines: [{ name: "reads", class: "a", at: 1 }, { name: "writes", class: "b", at: 2 }] }),
      chart({ ...common, title: "Latency", format: ms, log: true, lines: [{ name: "p50", class: "a", at: 4 }, { name: "p99", class: "b", at: 5 }] }),
      chart({ ...common, title: "Misses per second", format: rate, lines: [{ name: "too few replicas", class: "c", at: 6 }] }),
      chart({ ...common, title: "Writes kept for others", format: rate, lines: [{ name: "hints", class: "a", at: 7 }], floor: 10 }),
      chart({ ...common, title: "Repaired per second", format: rate, lines: [{ name: "objects", class: "a", at: 8 }] })));
}

function events(state) {
  const list = state.events.toReversed().slice(0, 6);
  return h("section", {}, h("h2", {}, "Events"),
    list.length ? h("ol", { class: "events" }, list.map((e) => h("li", {}, h("time", {}, clock(e.t)), h("i", { class: `swatch ${colour(e.node)}` }), `${e.node} ${e.text}`)))
      : h("p", { class: "soft" }, "None in the last minutes."));
}
