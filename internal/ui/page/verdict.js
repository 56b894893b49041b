// The cluster's verdict as the page shows it. The node judges (package verdict); what it cannot say is added here: that
// the page hears nothing, and what a loss means for the partitions.

import { ago, list, plural } from "./dom.js";

/** How many copies of each partition are up: levels[k] lists the partitions with k. */
export function copiesUp(ring, up) {
  const levels = Array.from({ length: ring.n + 1 }, () => []);
  const alive = ring.members.map(up);
  ring.owners.forEach((owners, p) => levels[owners.filter((m) => alive[m]).length].push(p));
  return levels;
}

/** The node's words as a sentence; a member's name keeps its letters. */
const sentence = (text, names = []) => !text ? "" : (names.some((n) => text.startsWith(`${n} `)) ? text : text[0].toUpperCase() + text.slice(1)) + (/[.!?]$/.test(text) ? "" : ".");
const SHORT = { data_loss: "data loss", not_ready: "not ready", away: "away", silent: "silent", link: "link cut", fenced: "takes no writes", disk: "disk nearly full", clock: "clocks differ", paused: "copying paused", changing: "members change", unsure: "comparing", behind: "catching up", strays: "moving records" };

/** {level: good | busy | warn | bad, title, short, reasons: [{text, act}]} */
export function verdict(state, up) {
  const { cluster: c, ring, lost } = state;
  if (lost || !c) {
    return { level: lost ? "bad" : "busy", short: lost ? "No answer" : "Asking", title: lost ? "This node does not answer." : "Asking the node.",
      reasons: lost ? [{ text: `The last answer came ${ago((Date.now() - lost) / 1000)} ago. What is below is from then.`, act: "Open this page on another node, or start this one again." }] : [] };
  }
  const { state: word, findings } = c.verdict, [first] = findings;
  if (!first) {
    return { level: "good", short: "All is well", title: "All is well.",
      reasons: [{ text: `${plural(c.members.length, "node")} ${c.members.length === 1 ? "answers" : "answer"}, all ${c.partitions} partitions have their ${Math.min(c.n, c.members.length)} copies up, nothing is left to repair.`, act: "" }] };
  }
  const names = c.members.map((m) => m.name);
  const reasons = findings.map((f) => ({ text: sentence(f.what.replace(/ \(since [^)]*\)/, ""), names), act: sentence(f.do, names) }));
  const levels = ring && copiesUp(ring, up), quorum = Math.floor((ring?.n || 1) / 2) + 1;
  const none = levels?.[0].length || 0, few = levels ? levels.slice(0, quorum).flat().length : 0;
  if (none) reasons.push({ text: `${plural(none, "partition")} of ${c.partitions} ${none === 1 ? "has" : "have"} no copy up: their keys cannot be read.`, act: "" });
  else if (few) reasons.push({ text: `${plural(few, "partition")} of ${c.partitions} ${few === 1 ? "has" : "have"} fewer than ${quorum} copies up: requests that insist on owners fail there.`, act: "" });
  const who = [...new Set(findings.filter((f) => f.kind === first.kind && f.member).map((f) => f.member))];
  const what = SHORT[first.kind] || "busy";
  return { level: word === "mending" ? "busy" : few || first.kind === "data_loss" ? "bad" : "warn", short: who.length ? `${list(who)} ${what}` : sentence(what).slice(0, -1), reasons,
    title: title(first, who, few) };
}

function title(first, who, few) {
  const are = who.length > 1 ? "are" : "is", names = list(who);
  switch (first.kind) {
    case "data_loss": return "The cluster reports data loss.";
    case "away": return `${names} ${are} away. ${few ? "Some keys are short of copies." : "Reads and writes go on."}`;
    case "link": return "Some nodes do not reach each other.";
    case "silent": return `${names} ${who.length > 1 ? "do" : "does"} not answer.`;
    case "fenced": return `${names} ${who.length > 1 ? "take" : "takes"} no more writes.`;
    case "disk": return `${names} ${are} running out of disk.`;
    case "unsure": return `${names} ${who.length > 1 ? "compare" : "compares"} copies before voting again.`;
    case "behind": return `${names} ${are} catching up.`;
    case "strays": return `${names} ${who.length > 1 ? "hand" : "hands"} records to their owners.`;
    case "changing": return "The members change. Reads and writes go on.";
    case "comparing": return "Copies are being compared.";
    default: return sentence(first.what);
  }
}

/** Writes kept for each owner, over all nodes that tell. */
export function hintsFor({ cluster, nodes }) {
  const out = new Map();
  const all = nodes.size ? [...nodes.values()].filter((n) => n.answers).map((n) => n.repair) : [cluster.repair];
  for (const r of all) for (const x of r?.hints || []) if (x.count) out.set(x.owner, (out.get(x.owner) || 0) + x.count);
  return out;
}
