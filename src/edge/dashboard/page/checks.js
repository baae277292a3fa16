// What an editor checks before it writes. `item` is the key as the page shows it. Each check reads
// again, and throws an Error for the user if the page is out of date.
import { runIn } from "./api.js";
import { identity } from "./bytes.js";
import { TYPES } from "./types.js";

const refusal = (why) => new Error(`Nothing was done: ${why}. Reload the key.`);

export const changed = (what) => refusal(`${what} has changed since it was shown`);

export async function expectKey({ db, key, type }) {
  const now = await runIn(db)("TYPE", key);
  if (now === "none") throw refusal("the key was deleted, or it has expired");
  if (now !== type) throw changed("the type of the key");
}

export async function expectRow(item, row) {
  await expectKey(item);
  const { current, unit } = TYPES[item.type];
  const now = await current(runIn(item.db), item.key, row);
  if (now === null && item.type !== "string") throw refusal(`this ${unit} no longer exists`);
  if (identity(now) !== identity(row.at(-1))) throw changed("the value");
}

export async function expectAbsent({ db, key, type }, row) {
  const { current, unit } = TYPES[type];
  if ((await current(runIn(db), key, row)) === null) return;
  throw new Error(`Nothing was done: this ${unit} already exists. Edit it, or use a new name.`);
}

export async function expectDeadline(item) {
  await expectKey(item);
  if ((await runIn(item.db)("PEXPIRETIME", item.key)) !== item.deadline)
    throw changed("the expiry");
}

// The size of the key, and the rows that the page has loaded.
export async function expectContent(item) {
  await expectKey(item);
  const { length, page } = TYPES[item.type];
  const run = runIn(item.db);
  if ((await run(...length, item.key)) !== item.length) throw changed("the key");
  const rows = [];
  let cursor = "0";
  do {
    const [next, more] = await page(run, item.key, cursor);
    rows.push(...more);
    cursor = next;
  } while (cursor !== "0" && rows.length < item.rows.length);
  if (identity(rows.slice(0, item.rows.length)) !== identity(item.rows)) throw changed("the key");
}
