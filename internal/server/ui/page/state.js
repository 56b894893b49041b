// The state that all views share, and the scheduling of renders.

export const state = {
  /** @type {any} The last response of GET /cluster, or null. */
  cluster: null,
  /** @type {Map<string, import("./members.js").Report>} The last report of each member, by name. */
  nodes: new Map(),
  /** @type {?import("./ring-diagram.js").Ring} */
  ring: null,
  /** @type {?import("./activity.js").Change} */
  change: null,
  /** @type {any} The response of GET /chaos. It is false if fault injection is unavailable, and null while that is unknown. */
  chaos: null,
  /** @type {string} The address of the Lab, if a node of "cartwheel dev --chaos" serves this console. */
  labURL: "",
  /** @type {Object<string, number[][]>} The rows of GET /cluster/history, for each member and for "all". */
  series: {},
  /** @type {import("./charts.js").ClusterEvent[]} */
  events: [],
  /** The node's clock at the last poll, in Unix seconds. */
  now: 0,
  /** The milliseconds by which the node's clock is at most ahead of the browser's. */
  clockOffset: 0,
  /** The Date.now() at which polls started to fail, or 0. */
  disconnectedSince: 0,
  rateLimited: false,
  /** @type {Map<string, string>} The warnings of the latest responses in the current view, by the kind of request. */
  warnings: new Map(),
  /** Views pass this to memo, in order to rebuild an element once per poll. */
  pollCount: 0,

  view: "cluster",
  /** The member that the node view shows. */
  node: "",
  /** The URL to which the Data tab returns. */
  lastDataLink: "#/data",
  /** The node that the user has chosen for the requests of the Data view, or "". This needs fault injection. */
  coordinator: "",
  highlightedMember: null,
  hoveredPartition: null,
  /** The ring marks the partitions that have this many replicas up, unless it is null. */
  markedLevel: null,
  /** The Unix time under the pointer in the charts, or null. */
  chartCursor: null,
  /** The time range of the charts, in seconds. */
  chartSpan: 300,
};

const collator = new Intl.Collator("en", { numeric: true });

// The sorted names are cached, because colourClass runs hundreds of times per frame.
let sortedNames = [], sortedFrom = null;

/** @type {(name: string) => string} Returns the CSS class for a member's colour, which is the same in every view. */
export function colourClass(name) {
  const members = state.ring?.members || state.cluster?.members;
  if (members && sortedFrom !== members) [sortedNames, sortedFrom] = [members.map((m) => m.name ?? m).sort(collator.compare), members];
  return "m" + Math.max(0, sortedNames.indexOf(name)) % 10;
}

/** @type {(name: string) => boolean} Whether a member responds to the node that serves the console. */
export const isReachable = (name) => state.nodes.get(name)?.answers !== false;

/** @type {(name: string) => boolean} Whether gossip reports a member as up, and it responds to this node or to another member. */
export const isUp = (name) => {
  const member = state.cluster?.members.find((m) => m.name === name);
  return !!member?.alive && (isReachable(name)
    || [...state.nodes.values()].some((other) => other.answers && other.name !== state.cluster.node && other.silent?.includes(name) === false));
};

let render = () => {}, renderScheduled = false;

/** @type {(renderer: () => void) => void} Sets the function that draws the console. Importing it from app.js would create a cycle. */
export function setRenderer(renderer) {
  render = renderer;
}

/** Renders the console at the next animation frame. Several calls before that frame cause one render. */
export function scheduleRender() {
  if (renderScheduled) return;
  renderScheduled = true;
  requestAnimationFrame(() => { renderScheduled = false; render(); });
}

/** @type {(change: Partial<typeof state>) => void} Updates the state, and schedules a render if a value has changed. */
export function setState(change) {
  if (Object.entries(change).every(([name, value]) => state[name] === value)) return;
  Object.assign(state, change);
  scheduleRender();
}

/** @type {() => string[]} Returns the quorums that count zones, if every member has a zone. */
export const zoneQuorums = () => state.cluster?.members.every((m) => m.zone) ? ["local_quorum", "each_quorum"] : [];
