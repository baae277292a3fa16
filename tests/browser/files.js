// The page of the files. It comes late, because the first bucket adds a keyspace.
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { auditWidths, card, claim, confirm, page, places, press, redis, see } from "./harness.js";

await claim("buckets are created and browsed; files are downloaded and deleted", async () => {
  await page.goto(`${places.dev}#files`);
  await press("Create a bucket");
  await confirm("Create", { Name: "site" });
  await redis("FILE.PUT", "site/<i>/<b>x", { base64: "/wA=" });
  await press("Open site");
  await press("Open site/<i>/");
  await see("site/<i>/<b>x", card("Files in site/<i>/"));
  await auditWidths();
  const [download] = await Promise.all([
    page.waitForEvent("download"),
    press("Download site/<i>/<b>x"),
  ]);
  assert.deepEqual([...(await readFile(await download.path()))], [255, 0]);
  await press("Delete site/<i>/<b>x");
  await confirm("Delete");
  await see("This folder has no files");
  await press("Delete site");
  await confirm("Delete");
  await see("No bucket is found");
});
