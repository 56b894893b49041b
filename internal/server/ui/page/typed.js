// Displays a counter, set, map or sketch, with the controls that update each part of it.

import { dataLink } from "./api.js";
import { TYPE_LABELS } from "./datatypes.js";
import { button, dropdown, form, h, inlineField } from "./dom.js";
import { formatCount, formatDate, formatName, plural } from "./format.js";

/**
 * @import { Item } from "./datatypes.js"
 *
 * @typedef {object} Scope The part of the value that is being drawn.
 * @property {import("./updates.js").Updater} updater
 * @property {string[]} fields The names of the fields that lead to this part, with their suffixes. The list is empty for the value itself.
 * @property {{rows: number}} budget How many more rows the whole value may have before its sets and maps start collapsed.
 */

const PAGE_SIZE = 25;
const MAX_EXPANDED_ROWS = 100;
const MAX_SHOWN_CHARACTERS = 500;

const FIELD_KINDS = ["register", "counter", "flag", "set", "map"];

const json = JSON.stringify;

/** @type {(field: string) => [string, string]} Splits "visits_counter" into its name and kind. */
const splitField = (field) => [field.slice(0, field.lastIndexOf("_")), field.slice(field.lastIndexOf("_") + 1)];

/** @type {(text: string) => string} */
const shorten = (text) => formatName(text.slice(0, MAX_SHOWN_CHARACTERS)) + (text.length > MAX_SHOWN_CHARACTERS ? "…" : "");

/** @type {(text: string) => HTMLElement} Shows an element, a register or the name of a field. */
const userText = (text) => text ? h("bdi.text.mono", shorten(text)) : h("i.soft", "empty string");

/** @type {(scope: Scope, label: string) => string} Adds the name of the field to the label of a control, for screen readers. */
const labelIn = ({ fields }, label) => fields.length ? `${label} (${shorten(fields.at(-1))})` : label;

/** @type {(scope: Scope, name: string, initial: any) => [any, (value: any) => void]} The state of a control, and its setter. */
function control(scope, name, initial) {
  const { controls } = scope.updater, id = json([...scope.fields, name]);
  return [controls.get(id) ?? initial, (value) => controls.set(id, value)];
}

/** @type {(scope: Scope, operation: string, removes?: boolean) => import("./updates.js").Request} Nests an operation in the maps around it. */
const requestFor = ({ updater, fields }, operation, removes) =>
  updater.updateRequest(fields.reduceRight((inner, field) => `{"update":{${json(field)}:${inner}}}`, operation), removes);

/** @type {(scope: Scope, operation: string) => import("./editor.js").Question} */
function updateQuestion({ updater, fields }, operation) {
  const { name } = updater.object.dataType;
  const part = fields.length ? `the field “${shorten(fields.at(-1))}”` : `this ${TYPE_LABELS[name]}`;
  const details = [
    [/^-?\d+$/.test(operation) ? "The counter changes by " : "The operation is ", userText(operation), "."],
    fields.at(-1)?.endsWith("_register") && "The new text replaces the current text.",
    ["gset", "hll"].includes(name) && "The element cannot be removed again.",
  ];
  return { title: `Update ${part}?`, details, label: "Update" };
}

/** @type {(scope: Scope, noun: "element" | "field", name: string) => HTMLElement} */
function removeButton(scope, noun, name) {
  const operation = json({ remove: noun === "field" ? [name] : name });
  const onclick = () => scope.updater.send(requestFor(scope, operation, true),
    { title: `Remove this ${noun}?`, details: [userText(name)], label: `Remove ${noun}`, destructive: true });
  return button("Remove…", onclick, { class: "quiet", "aria-label": `Remove the ${noun} ${shorten(name)}` });
}

/**
 * @param {Scope} scope
 * @param {(inputs: HTMLFormControlsCollection, button?: string) => string | false | Promise<string | false>} operationOf Returns false if the inputs are invalid.
 * @param {string[]} cleared The inputs to empty when the operation has been applied.
 * @param {...unknown} children
 * @returns {HTMLElement}
 */
function operationForm(scope, operationOf, cleared, ...children) {
  async function submit(inputs, event) {
    const operation = await operationOf(inputs, event.submitter?.value);
    if (operation) scope.updater.send(requestFor(scope, operation), updateQuestion(scope, operation), clearing(scope, cleared));
  }
  return form({ class: "operation" }, submit, children);
}

/** @type {(scope: Scope, name: string, label: string, attributes?: object, initial?: string) => HTMLElement} An input that keeps its text. */
function textInput(scope, name, label, attributes, initial = "") {
  const [value, set] = control(scope, name, initial);
  return inlineField(name, label, { value, "aria-label": labelIn(scope, label), oninput: (event) => set(event.currentTarget.value), ...attributes });
}

/** @type {(scope: Scope, names: string[]) => () => void} Returns a function that empties inputs, unless the user has typed more since. */
function clearing(scope, names) {
  const before = names.map((name) => control(scope, name, ""));
  return () => before.forEach(([text, set], i) => { if (control(scope, names[i], "")[0] === text) set(""); });
}

const INTEGER = { pattern: "-?[0-9]+", title: "A whole number" };

/** @type {(digits: string) => HTMLElement} */
const numberView = (digits) => h("b.number", BigInt(digits).toLocaleString("en-US"));

/** @type {(scope: Scope, digits?: string) => unknown} */
function counterView(scope, digits) {
  // A signed integer is an operation for a Riak 1.4 counter too.
  const operationOf = ({ amount }, sign) => String(BigInt(amount.value) * BigInt(sign || 1));
  return [digits != null && numberView(digits), operationForm(scope, operationOf, [],
    textInput(scope, "amount", "Amount", { ...INTEGER, required: true }, "1"), h("button", "Increment"), h("button", { value: "-1" }, "Decrement"))];
}

/** @type {(scope: Scope) => HTMLElement} */
const addElementForm = (scope) => operationForm(scope, ({ element }) => json({ add: element.value }), ["element"],
  textInput(scope, "element", "New element", { required: true }), h("button", "Add"));

/** @type {(scope: Scope, estimate?: string) => unknown} */
const sketchView = (scope, estimate) =>
  [estimate != null && h("p", numberView(estimate), h("span.soft", ` distinct ${estimate === "1" ? "element" : "elements"} (estimated)`)), addElementForm(scope)];

/** @type {(scope: Scope, text: string) => unknown} */
const registerView = (scope, text) => [userText(text),
  operationForm(scope, (inputs) => json(inputs.text.value), ["text"], textInput(scope, "text", "New text", { required: true }), h("button", "Set"))];

/** @type {(scope: Scope, enabled: boolean) => unknown} Disabling a flag is a removal, and so needs the context. */
function flagView(scope, enabled) {
  const operation = json(enabled ? "disable" : "enable");
  const onclick = () => scope.updater.send(requestFor(scope, operation, enabled), updateQuestion(scope, operation));
  return [h("span.mono", String(enabled)), h("div.operation", button(enabled ? "Disable" : "Enable", onclick))];
}

/**
 * Shows one page of the elements of a set or the fields of a map. A longer list gets a filter and buttons for paging.
 * @type {(scope: Scope, names: string[], noun: "elements" | "fields", rowOf: (name: string) => HTMLElement) => unknown}
 */
function pagedList(scope, names, noun, rowOf) {
  const [filter, setFilter] = control(scope, "filter", ""), [wanted, setPage] = control(scope, "page", 0);
  const matches = filter ? names.filter((name) => name.includes(filter)) : names;
  const last = Math.max(0, Math.ceil(matches.length / PAGE_SIZE) - 1), page = Math.min(wanted, last), first = page * PAGE_SIZE;
  const rows = matches.slice(first, first + PAGE_SIZE);
  scope.budget.rows -= rows.length;
  const pageButton = (label, target) => button(label, () => setPage(target), { disabled: target < 0 || target > last });
  return [
    (names.length > PAGE_SIZE || !!filter) && h("div.operation.paging",
      textInput(scope, "filter", `Find ${noun}`, { oninput(event) { setFilter(event.currentTarget.value); setPage(0); } }),
      h("small", rows.length ? `${formatCount(first + 1)} to ${formatCount(first + rows.length)} of ${formatCount(matches.length)}` : `No ${noun} contain this text.`),
      h("div.actions", pageButton("Previous", page - 1), pageButton("Next", page + 1))),
    rows.length > 0 && h("ul", { class: noun }, rows.map(rowOf)),
  ];
}

/** @type {(scope: Scope, elements?: string[], growOnly?: boolean) => unknown} */
function setView(scope, elements = [], growOnly = false) {
  return [pagedList(scope, elements, "elements", (element) => h("li", userText(element),
    !growOnly && removeButton(scope, "element", element))), addElementForm(scope)];
}

/** @type {(kind: string, item: Item) => string} Describes the size of a set or map. It returns "" for other kinds. */
const sizeOf = (kind, item) => kind === "map" ? plural(Object.keys(item).length, "field") : Array.isArray(item) ? plural(item.length, "element") : "";

/** @type {(map: Scope, field: string, item: Item) => HTMLElement} */
function fieldRow(map, field, item) {
  const [name, kind] = splitField(field), scope = { ...map, fields: [...map.fields, field] }, size = sizeOf(kind, item);
  const [expanded, setExpanded] = control(scope, "expanded", !size || map.budget.rows > 0);
  return h("li", { "data-key": field, class: size ? "nested" : "scalar" },
    h("div.field-name", userText(name), h("small", kind),
      !!size && button(size, () => setExpanded(!expanded), { class: "quiet", "aria-expanded": String(expanded) })),
    expanded && h("div.item", VIEWS[kind](scope, item)),
    h("div.actions", removeButton(map, "field", field)));
}

/** @type {Object<string, (text: string) => string>} For each kind, the operation that creates a field from the text that the user has entered. */
const FIRST_OPERATIONS = {
  register: json, counter: (text) => String(BigInt(text)), flag: () => json("enable"), set: (text) => json({ add_all: text ? [text] : [] }), map: () => json({ update: {} }),
};

/**
 * Reads the map again, and reports if the field exists, because the operation that creates a field would change an existing one.
 * @type {(scope: Scope, field: string) => Promise<boolean>}
 */
async function isNewField({ updater: { object }, fields }, field) {
  const view = location.hash, isRead = await object.load(), [name, kind] = splitField(field);
  const exists = [...fields, field].reduce((map, inner) => map?.[inner], object.read.typed?.value) !== undefined;
  const reason = !isRead ? "the map could not be read" : exists && `the ${kind} “${shorten(name)}” already exists`;
  object.outcome = reason ? { ok: false, text: `Nothing was changed, because ${reason}.` } : null;
  return !reason && view === location.hash;
}

/** @type {(scope: Scope) => HTMLElement} */
function addFieldForm(scope) {
  const [kind, setKind] = control(scope, "kind", FIELD_KINDS[0]), label = { register: "Text", counter: "Amount (0)", set: "First element" }[kind];
  async function operationOf({ field, kind: { value: chosen }, first }) {
    const text = first?.value ?? "", name = `${field.value}_${chosen}`;
    // Just after the kind has changed, the input can still hold a text that is no amount.
    return (chosen !== "counter" || /^(-?\d+)?$/.test(text)) && await isNewField(scope, name) && `{"update":{${json(name)}:${FIRST_OPERATIONS[chosen](text)}}}`;
  }
  return operationForm(scope, operationOf, ["field", "first"],
    textInput(scope, "field", "New field", { required: true }),
    dropdown({ name: "kind", "aria-label": labelIn(scope, "Kind of the new field") }, FIELD_KINDS, kind, setKind),
    !!label && textInput(scope, "first", label, kind === "counter" && INTEGER), h("button", "Add field"));
}

/** @type {(scope: Scope, map?: {[field: string]: Item}) => unknown} */
const mapView = (scope, map = {}) => [pagedList(scope, Object.keys(map), "fields", (field) => fieldRow(scope, field, map[field])), addFieldForm(scope)];

/** @type {Object<string, (scope: Scope, item: any) => unknown>} The view for each data type and each kind of field. */
const VIEWS = {
  counter: counterView, set: setView, gset: (scope, elements) => setView(scope, elements, true), map: mapView, hll: sketchView, register: registerView, flag: flagView,
};

/**
 * Shows the value of a key. A key that does not exist has the same controls, and its first update creates it.
 * @type {(object: import("./object.js").OpenObject) => HTMLElement}
 */
export function typedPanel({ dataType: { name, legacy }, read: { typed: { value, expires } }, updater, isSending }) {
  const label = `${legacy ? "Riak 1.4 " : ""}${TYPE_LABELS[name]}`, exists = value != null;
  return h("section.typed",
    h("div.bar", h("h2", exists ? label[0].toUpperCase() + label.slice(1) : `Create a ${label}`, exists && h("small", sizeOf(name, value))),
      !!expires && h("small", { title: expires }, `Expires ${formatDate(expires)}`)),
    h("fieldset.item", { disabled: updater.isBlocked || updater.forecast.isError, "aria-busy": String(isSending) },
      VIEWS[name]({ updater, fields: [], budget: { rows: MAX_EXPANDED_ROWS } }, value)),
    legacy && h("p.soft", "Create new counters in the bucket type ", h("a", { href: dataLink("counters") }, "counters"), ", where a PUT cannot replace them."),
    updater.outcomeView());
}
