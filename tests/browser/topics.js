// The page of the topics. It comes late, because the first topic adds keyspaces.
import assert from "node:assert/strict";
import {
  auditWidths,
  card,
  claim,
  confirm,
  fill,
  page,
  places,
  press,
  redis,
  see,
} from "./harness.js";

const cell = (title, column, text) =>
  see(text, card(title).locator(`[data-label="${column}"]`).first());

await claim("topics show their partitions, lag and records; offsets can be reset", async () => {
  await redis("TOPIC.CREATE", "orders", "PARTITIONS", 2);
  await redis("TOPIC.APPEND", "orders", "<b>x</b>", "PARTITION", 0, "HEADER", "<i>", "y");
  await redis("TOPIC.APPEND", "orders", { base64: "/wA=" }, "PARTITION", 0);
  await redis("TOPIC.COMMIT", "orders", "<u>mailer", "0:1");
  await page.goto(`${places.dev}#topics`);
  await cell("Topics", "Records", /^2$/);
  await cell("Topics", "In/s", "0.0");
  await press("Show orders");
  await cell("Partitions of orders", "End", /^2$/);
  await cell("Groups of orders", "Lag", /^1$/);
  for (const text of ["<b>x</b>", "\\xff\\x00", "<i>"]) await see(text, card("Records of orders"));
  await auditWidths();
  await fill({ From: "1", Partition: "0" }, card("Records of orders"));
  await press("Read");
  await cell("Records of orders", "Offset", /^1$/);
  await press("Next records");
  await see("No records", card("Records of orders"));
  await press("Reset <u>mailer");
  await confirm("Reset");
  await cell("Groups of orders", "Lag", /^2$/);
  assert.equal((await redis("TOPIC.READ", "orders", "GROUP", "<u>mailer")).committed, "0:0,1:0");
});
