// The scheduled backups, and the moments that can be restored.
import { look, order } from "./api.js";
import { h } from "./dom.js";
import { millis, sentence, size, time } from "./format.js";
import {
  badge,
  button,
  card,
  empty,
  facts,
  heading,
  notice,
  table,
  toast,
  trouble,
} from "./parts.js";
import { may } from "./session.js";
import { Source } from "./source.js";

const source = new Source(() => look("backup"));

async function backUpNow() {
  await order("backup", { op: "now" });
  toast("A backup begins.");
}

function scheduleCard(status) {
  const { restorable, running_bytes: running } = status;
  return card(
    "Schedule",
    may("operate") && button("Back up now", backUpNow),
    status.findings.map(({ severity, what, next }) =>
      notice(severity === "warning" ? "warning" : "note", `${sentence(what)}.`, next),
    ),
    facts({
      Store: `${status.store} (${status.encrypted ? "encrypted" : "not encrypted"})`,
      Interval: millis(status.every_ms),
      Retention: millis(status.keep_ms),
      "Oldest moment": restorable ? time(restorable.from_ms) : "none yet",
      "Newest moment": restorable ? time(restorable.to_ms) : "none yet",
      "Next backup":
        running === undefined ? time(status.next_ms) : `running, ${size(running)} read`,
    }),
    status.gaps.map(({ from_ms, to_ms }) =>
      h("p", `There is a gap from ${time(from_ms)} to ${to_ms ? time(to_ms) : "now"}.`),
    ),
    (status.inexact ?? []).map(({ from_ms, to_ms }) =>
      h("p", `A restore needs --inexact from ${time(from_ms)} to ${to_ms ? time(to_ms) : "now"}.`),
    ),
  );
}

function backupsCard({ backups }) {
  const rows = backups.map((backup) => [
    `${backup.id}`,
    time(backup.finished_ms),
    size(backup.bytes),
    size(backup.read_bytes),
    backup.good ? badge("good", "good") : badge("warning", "may lack files"),
  ]);
  const columns = ["Backup", "Finished", "Size", "Read", "State"];
  return card("Stored backups", null, table("Backups, newest first", columns, rows.reverse()));
}

export function backupsPage() {
  const { value: status, error } = source.get();
  return [
    heading("Backups", "What the cluster has saved by its schedule."),
    trouble(error),
    status?.scheduled === false &&
      empty("No backups are scheduled", "Try asterias backup schedule STORE."),
    !!status?.scheduled && scheduleCard(status),
    status?.backups?.length > 0 && backupsCard(status),
  ];
}
