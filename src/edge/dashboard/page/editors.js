// The dialogs that change data. `item` is the key as the page shows it; `done` reads it again
// afterwards. Each dialog first checks that what it changes is still as it was shown.
import { runIn, transaction } from "./api.js";
import { base64Of, escaped, isPlain, shown, unescaped } from "./bytes.js";
import {
  changed,
  expectAbsent,
  expectContent,
  expectDeadline,
  expectKey,
  expectRow,
} from "./checks.js";
import { h } from "./dom.js";
import { parseSeconds } from "./format.js";
import { checkbox, dialog, field, input, select } from "./parts.js";
import { TYPES } from "./types.js";

const ESCAPES = "Read \\xNN, \\n, \\r, \\t and \\\\ as bytes";

const askedOf = (type) => TYPES[type].columns.filter((name) => name !== "Index");

function cellField(name, text = "") {
  if (name === "Score") return field(name, input(name, { value: text, required: true }));
  return field(
    name,
    h(
      "textarea",
      { name, "aria-label": name, rows: name === "Value" ? 8 : 2, spellcheck: "false" },
      text,
    ),
  );
}

function cellOf(form, name) {
  if (name === "Score") return form.Score.trim();
  return form.escapes ? unescaped(form[name]) : form[name];
}

function same(name, cell, old) {
  const score = (text) => Number(text.replace(/inf(inity)?$/i, "Infinity"));
  return name === "Score"
    ? cell !== "" && score(cell) === score(old)
    : base64Of(cell) === base64Of(old);
}

// `commands` makes a transaction of the values of the form.
function changeDialog({ db }, done, { commands, ...looks }) {
  async function submit(form) {
    const all = await commands(form);
    if (all.length === 0) return "Nothing was changed.";
    const replies = await transaction(db, all);
    if (replies.length === 1 && !replies[0]) throw changed("the key");
    await done(form);
    return looks.danger ? "Deleted." : "Saved.";
  }
  dialog({ verb: looks.danger ? "Delete" : "Save", ...looks, submit });
}

export function createKey(db, done) {
  const cells = h("div.stack", cellField("Value"));
  const types = select(
    "type",
    Object.keys(TYPES)
      .filter((type) => TYPES[type].add)
      .map((type) => [type]),
  );
  types.onchange = () =>
    cells.replaceChildren(...askedOf(types.value).map((name) => cellField(name)));
  changeDialog({ db }, (form) => done(cellOf(form, "key")), {
    title: "New key",
    body: [
      field("Key", input("key", { required: true })),
      field("Type", types),
      cells,
      checkbox("escapes", ESCAPES),
    ],
    async commands(form) {
      const key = cellOf(form, "key");
      if (await runIn(db)("EXISTS", key))
        throw new Error("This key already exists. Edit it, or use a new name.");
      const { add, create = add } = TYPES[form.type];
      return create(
        key,
        askedOf(form.type).map((name) => cellOf(form, name)),
      );
    },
  });
}

export function addRow(item, done) {
  const names = askedOf(item.type);
  changeDialog(item, done, {
    title: `Add to ${shown(item.key, 40)}`,
    body: [names.map((name) => cellField(name)), checkbox("escapes", ESCAPES)],
    async commands(form) {
      const row = names.map((name) => cellOf(form, name));
      await expectKey(item);
      if (item.type !== "list") await expectAbsent(item, row);
      return TYPES[item.type].add(item.key, row);
    },
  });
}

// Only the last cell of a row is edited. The cell before it says which row it is.
export function editRow(item, row, done) {
  const { columns, change } = TYPES[item.type];
  const [name, old] = [columns.at(-1), row.at(-1)];
  changeDialog(item, done, {
    title: `Edit ${shown(item.key, 40)}`,
    body: [
      row.length > 1 && h("p", `${columns[0]} `, h("code.stored", shown(row[0]))),
      cellField(name, isPlain(old) ? old : escaped(old)),
      name !== "Score" && checkbox("escapes", ESCAPES, !isPlain(old)),
    ],
    async commands(form) {
      const cell = cellOf(form, name);
      await expectRow(item, row);
      if (same(name, cell, old)) return [];
      if (name === "Member") await expectAbsent(item, [cell]);
      return change(item.key, row.with(-1, cell), row);
    },
  });
}

export function removeRow(item, row, done) {
  const { unit, remove } = TYPES[item.type];
  changeDialog(item, done, {
    title: `Delete this ${unit}?`,
    body: h("code.stored", row.map((cell) => shown(cell)).join(": ")),
    danger: true,
    async commands() {
      await expectRow(item, row);
      return remove(item.key, row);
    },
  });
}

export function removeKey(item, done) {
  changeDialog(item, done, {
    title: "Delete this key?",
    body: [
      h("code.stored", shown(item.key)),
      checkbox("any", "Delete it even if it has changed since it was shown"),
    ],
    danger: true,
    async commands({ any }) {
      await (any ? expectKey(item) : expectContent(item));
      return [["DEL", item.key]];
    },
  });
}

export function setExpiry(item, done) {
  const value = item.ttl < 0 ? "" : `${Math.ceil(item.ttl / 1000)} s`;
  changeDialog(item, done, {
    title: `Expiry of ${shown(item.key, 40)}`,
    body: field(
      "Expires in",
      input("time", { value }),
      "For example 90 s, 15 min or 2 days. Leave the field empty for no expiry.",
    ),
    async commands(form) {
      const time = form.time.trim();
      if (time === value) return []; // to set it again would prolong the key
      await expectDeadline(item);
      return [time ? ["EXPIRE", item.key, String(parseSeconds(time))] : ["PERSIST", item.key]];
    },
  });
}
