// The locks, semaphores, barriers and elections that are in use, as `asterias lock list` has them.
import { look, order } from "./api.js";
import { h, redraw } from "./dom.js";
import { count, plural, sentence } from "./format.js";
import { button, card, dialog, empty, heading, notice, table } from "./parts.js";

const REFRESH_MS = 2e3;
const SHOWN = 200;

// It is fetched only while this page is open.
const known = { locks: null, trouble: "", due: 0 };

async function refresh() {
  known.due = Number.POSITIVE_INFINITY;
  try {
    Object.assign(known, await look("lock"), { trouble: "" });
  } catch (error) {
    known.trouble = error.message;
  }
  known.due = Date.now() + REFRESH_MS;
  redraw();
}

const revoke = ({ name }) =>
  dialog({
    title: `Revoke ${name}`,
    verb: "Revoke",
    danger: true,
    body: h("p", "The holders lose their leases, and all other locks under those leases."),
    async submit() {
      const { revoked } = await order("lock", { op: "revoke", name });
      await refresh();
      return `Ended ${plural(revoked, "lease")}.`;
    },
  });

function row(lock) {
  const [holder] = lock.holders;
  return [
    lock.name,
    lock.limit ? `${lock.mode} of ${lock.limit}` : lock.mode,
    count(lock.holding),
    count(lock.waiting),
    holder ? holder.label || holder.value : "",
    holder ? `${count(Math.floor(holder.age_ms / 1e3))} s` : "",
    holder && button("Revoke", () => revoke(lock), { label: `Revoke ${lock.name}` }),
  ];
}

export function locksPage() {
  if (Date.now() >= known.due) refresh();
  const { locks, trouble } = known;
  const columns = ["Name", "Mode", "Holders", "Waiting", "First holder", "Held for", "Action"];
  return [
    heading("Locks", "Locks, semaphores, barriers and elections that are held or waited for."),
    trouble && notice("warning", sentence(trouble)),
    locks &&
      card(
        "In use",
        null,
        locks.length
          ? table("Locks in use", columns, locks.slice(0, SHOWN).map(row))
          : empty("No lock is in use", "Try asterias lock run NAME -- COMMAND."),
        locks.length > SHOWN && h("p", "More locks exist. Use asterias lock list --prefix."),
      ),
  ];
}
