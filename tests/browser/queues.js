// The page of the queues. It comes late, because the first message adds a keyspace.
import assert from "node:assert/strict";
import {
  auditWidths,
  card,
  claim,
  confirm,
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
  await cell("jobs", "In/s", "0.0");
  await see("order.<i>.*", card("Bindings"));
  await press("Show jobs:dead");
  for (const text of ["<b>x</b>", "\\xff\\x00", "rejected in jobs (1)"])
    await see(text, card("Messages in jobs:dead"));
  await auditWidths();
  await press("Retry jobs:dead");
  await confirm("Retry");
  await see("No message is waiting", card("Messages in jobs:dead"));
  await cell("jobs", "Ready", /^2$/);
});

await claim("many queues and bindings are read a page at a time", async () => {
  const names = Array.from({ length: 60 }, (_, i) => `many-${100 + i}`);
  const commands = names.flatMap((name) => [
    ["QUEUE.CREATE", name],
    ["EXCHANGE.BIND", "amq.fanout", name, ""],
  ]);
  assert.ok((await post(`${places.dev}v1/transaction`, commands)).ok);
  await page.goto(`${places.dev}#queues`);
  await press("More bindings of amq.fanout");
  await see("30 of 60 bindings", card("Bindings"));
  await fill({ "Names begin with": "many-" }, card("Queues"));
  await press("Search");
  await row("many-124").waitFor();
  await press("Next queues");
  await row("many-149").waitFor();
  assert.equal(await card("Queues").getByRole("row").count(), 26);
  await press("Previous queues");
  await row("many-100").waitFor();
});
