// The dialogs that change data. `item` is { db, key, type }; `done` reads it again afterwards.
import { command, transaction } from "./api.js";
import { base64Of, escaped, identity, isPlain, shown, unescaped } from "./bytes.js";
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

async function expectUnchanged({ db, key, type }, row) {
  const words = TYPES[type].current?.(key, row);
  if (words && identity(await command(db, words)) !== identity(row.at(-1))) {
    throw new Error("Nothing was done: the value has changed since it was shown. Reload the key.");
  }
}

// `commands` makes a transaction of the values of the form.
function changeDialog({ db }, done, { commands, ...looks }) {
  async function submit(form) {
    const all = await commands(form);
    if (all.length > 0) await transaction(db, all);
    await done(form);
    return looks.danger ? "Deleted." : "Saved.";
  }
  dialog({ verb: looks.danger ? "Delete" : "Save", ...looks, submit });
}

export function createKey(db, done) {
  const cells = h("div.stack", cellField("Value"));
  const types = select(
    "type",
    Object.keys(TYPES).map((type) => [type]),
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
      if (await command(db, ["EXISTS", key]))
        throw new Error("This key exists. Choose another name, or edit it.");
      return TYPES[form.type].add(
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
    commands: (form) =>
      TYPES[item.type].add(
        item.key,
        names.map((name) => cellOf(form, name)),
      ),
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
      await expectUnchanged(item, row);
      return base64Of(cell) === base64Of(old) ? [] : change(item.key, row.with(-1, cell), row);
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
      await expectUnchanged(item, row);
      return remove(item.key, row);
    },
  });
}

export function removeKey(item, done) {
  changeDialog(item, done, {
    title: "Delete this key?",
    body: h("code.stored", shown(item.key)),
    danger: true,
    commands: () => [["DEL", item.key]],
  });
}

export function setExpiry(item, done) {
  const value = item.ttl < 0 ? "" : `${Math.ceil(item.ttl / 1000)} s`;
  changeDialog(item, done, {
    title: `Expiry of ${shown(item.key, 40)}`,
    body: field(
      "Expires in",
      input("time", { value }),
      "Such as 90 s, 15 min or 2 days. Leave it empty for never.",
    ),
    commands: ({ time }) => [
      time.trim() ? ["EXPIRE", item.key, String(parseSeconds(time))] : ["PERSIST", item.key],
    ],
  });
}
