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
  post,
  press,
  redis,
  see,
} from "./harness.js";

const records = card("Records");
const cell = (title, column, text) =>
  see(text, card(title).locator(`[data-label="${column}"]`).first());
const open = (name) => page.getByRole("link", { name, exact: true }).click();

await claim(
  "topics show their records and the lag of each partition; offsets can be reset",
  async () => {
    await page.goto(`${places.dev}#topics`);
    await press("Create a topic");
    await confirm("Create", { Name: "orders", Partitions: "2", Retention: "3 days" });
    await see("3 days", card("Figures"));
    await redis("TOPIC.APPEND", "orders", { base64: "/wA=" }, "PARTITION", 0);
    await press("Publish");
    await confirm("Publish", { Key: "<i>", Partition: "0", Value: "<b>x</b>", Headers: "a: b=c" });
    await redis("TOPIC.COMMIT", "orders", "<u>mailer", "0:1,1:0");
    for (const text of ["<b>x</b>", "\\xff\\x00", "<i>"]) await see(text, records);
    await cell("Partitions", "End", /^2$/);
    await cell("Consumer groups", "Lag", /^1$/);
    await auditWidths();
    await open("<u>mailer");
    await cell("Lag of each partition", "Committed", /^1$/);
    await press("Reset");
    await confirm("Reset", { "Resume at": "2 hours ago" });
    await cell("Lag of each partition", "Lag", /^2$/);
    assert.equal((await redis("TOPIC.READ", "orders", "GROUP", "<u>mailer")).committed, "0:0,1:0");
  },
);

await claim(
  "a topic is searched, followed, purged and deleted",
  async () => {
    await redis("TOPIC.CREATE", "clicks");
    const append = (i) => ["TOPIC.APPEND", "clicks", `${i % 20 ? "hay" : "Needle"} ${i}`];
    assert.ok(
      (
        await post(
          `${places.dev}v1/transaction`,
          Array.from({ length: 1100 }, (_, i) => append(i)),
        )
      ).ok,
    );
    await page.goto(`${places.dev}#topics?name=clicks&find=needle`);
    await see("Needle 980", records);
    await press("Next records");
    await see("Searched 1,100 records, up to the end.", records);
    assert.deepEqual(await records.locator('[data-label="Offset"]').allInnerTexts(), [
      "1000",
      "1020",
      "1040",
      "1060",
      "1080",
    ]);
    await fill({ From: "2025-02-30 10:00" }, records);
    await press("Read");
    await see("is not a date and time");
    await fill({ From: "latest" }, records);
    await press("Follow");
    await see("Following", records);
    await redis(...append(2000));
    await see("Needle 2000", records);
    await press("Purge");
    await confirm("Purge", { Confirmation: "clicks" });
    assert.equal((await redis("TOPIC.INFO", "clicks")).records, 0);
    await press("Delete");
    await confirm("Delete", { Confirmation: "clicks" });
    assert.deepEqual(await redis("TOPIC.LIST", "PREFIX", "clicks"), []);
  },
  /404/,
);

await claim("the groups of all topics are listed, with the largest lag first", async () => {
  for (const [topic, offset] of [
    ["lag-a", 1],
    ["lag-b", 0],
  ]) {
    await redis("TOPIC.CREATE", topic, "PARTITIONS", 1);
    await redis("TOPIC.APPEND", topic, "x");
    await redis("TOPIC.COMMIT", topic, "billing", `0:${offset}`);
  }
  await page.goto(`${places.dev}#topics`);
  await press("Consumer groups");
  await see(/lag-b.*lag-a/, card("Consumer groups"));
  await auditWidths();
});
