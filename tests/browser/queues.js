// The page of the queues. It comes late, because the first message adds a keyspace.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import {
  auditWidths,
  card,
  claim,
  confirm,
  dialog,
  fill,
  page,
  places,
  post,
  press,
  redis,
  see,
} from "./harness.js";

const row = (name) =>
  card("Queues")
    .getByRole("row")
    .filter({ has: page.getByText(name, { exact: true }) });
const open = (name) => page.getByRole("link", { name, exact: true }).last().click();
const cell = (name, column, text) => see(text, row(name).locator(`[data-label="${column}"]`));

await claim("queues show their figures, bindings and messages; dead letters go back", async () => {
  await redis("QUEUE.CREATE", "jobs");
  await redis("EXCHANGE.CREATE", "events", "topic");
  await redis("EXCHANGE.CREATE", "audit", "fanout");
  await redis("EXCHANGE.BIND", "events", "jobs", "order.<i>.*");
  await redis("EXCHANGE.BIND", "events", "audit", "#", "EXCHANGE");
  await redis("EXCHANGE.PUBLISH", "events", "order.<i>.paid", "<b>x</b>");
  await redis("QUEUE.PUT", "jobs", { base64: "/wA=" });
  for (const { receipt } of await redis("QUEUE.TAKE", "jobs", "COUNT", 2, "LEASE", 600e3))
    await redis("QUEUE.NACK", "jobs", receipt, "DEAD");
  await page.goto(`${places.dev}#queues`);
  await cell("jobs:dead", "Ready", /^2$/);
  await cell("jobs", "In/s", /^0$/);
  await see("order.<i>.*", card("Exchanges"));
  await open("jobs:dead");
  for (const text of ["<b>x</b>", "\\xff\\x00", "rejected in jobs (1)"])
    await see(text, card("Next messages"));
  await auditWidths();
  await press("Retry");
  await confirm("Retry");
  await see("No message is waiting", card("Next messages"));
  await page.goBack();
  await cell("jobs", "Ready", /^2$/);
});

await claim(
  "a queue is created, bound, filled, purged and deleted",
  async () => {
    await page.goto(`${places.dev}#queues`);
    await press("Create a queue");
    await confirm("Create", { Name: "mail", "Maximum size": "1 mb" });
    await see("1 MiB", card("Settings"));
    await press("Bind");
    await confirm("Bind", { Exchange: "amq.topic", "Routing key or pattern": "mail.*" });
    await press("Publish");
    await confirm("Publish", { Body: '{"id":12345678901234567890}', Headers: '{"a":"<b>"}' });
    await page.getByRole("button", { name: /^Show message/ }).click();
    await see('"id": 12345678901234567890', dialog);
    await confirm("Close");
    await page.goto(`${places.dev}#queues?exchange=amq.topic`);
    await press("Publish");
    await confirm("Publish", { "Routing key": "mail.out", Body: "routed" });
    await press("Unbind mail");
    await confirm("Unbind");
    await see("This exchange has no bindings");
    await page.goBack();
    await see("routed", card("Next messages"));
    await press("Purge");
    await press("Purge", dialog);
    await see("Type mail to confirm.", dialog.getByRole("alert"));
    assert.equal((await redis("QUEUE.INFO", "mail")).ready, 2);
    await confirm("Purge", { Confirmation: "mail" });
    await see("No message is waiting");
    await press("Delete");
    await confirm("Delete", { Confirmation: "mail" });
    assert.deepEqual(await redis("QUEUE.LIST", "PREFIX", "mail"), []);
  },
  /404/,
);

await claim("many queues and bindings are read a page at a time", async () => {
  const names = Array.from({ length: 60 }, (_, i) => `many-${100 + i}`);
  const commands = names.flatMap((name) => [
    ["QUEUE.CREATE", name],
    ["EXCHANGE.BIND", "amq.fanout", name, ""],
  ]);
  assert.ok((await post(`${places.dev}v1/transaction`, commands)).ok);
  await page.goto(`${places.dev}#queues`);
  await see("6 of 60 bindings", card("Exchanges"));
  await fill({ "Names begin with": "many-" }, card("Queues"));
  await press("Search");
  await row("many-124").waitFor();
  await press("Next queues");
  await row("many-149").waitFor();
  assert.equal(await card("Queues").getByRole("row").count(), 26);
  await press("Previous queues");
  await row("many-100").waitFor();
  await page.goto(`${places.dev}#queues?exchange=amq.fanout`);
  await press("Next bindings");
  await see("many-159", card("Bindings"));
});

await claim("columns sort by their figures, and a queue shows its traffic", async () => {
  for (const [name, bytes] of [
    ["by-a", 2000],
    ["by-b", 30],
    ["by-c", 500],
  ])
    await redis("QUEUE.PUT", name, "x".repeat(bytes));
  await page.goto(`${places.dev}#queues?prefix=by-`);
  for (const order of [/by-b.*by-c.*by-a/, /by-a.*by-c.*by-b/, /by-a.*by-b.*by-c/]) {
    await press("Sort these rows by Size");
    await see(order, card("Queues"));
  }
  await redis("QUEUE.CREATE", "read");
  await redis("EXCHANGE.BIND", "amq.topic", "read", "<i>.#");
  const reader = spawn(places.consume[0], places.consume.slice(1));
  try {
    await redis("QUEUE.PUT", "read", "x");
    await page.goto(`${places.dev}#queues?name=read`);
    await see("<b>reader", card("Consumers"));
    await see("<i>.#", card("Bindings"));
    await see(/^1unacked$/, card("Messages"));
    await auditWidths();
  } finally {
    reader.kill();
  }
});
