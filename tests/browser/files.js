// The page of the files. It comes late, because the first bucket adds a keyspace.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFile } from "node:fs/promises";
import {
  auditWidths,
  card,
  claim,
  confirm,
  dialog,
  page,
  places,
  press,
  redis,
  see,
} from "./harness.js";

const PIXEL = "R0lGODlhAQABAIAAAAAAAP///yH5BAEAAAAALAAAAAABAAEAAAIBRAA7";
const SCRIPT =
  '<svg xmlns="http://www.w3.org/2000/svg" onload="top.ran=1"><script>top.ran=1</script></svg>';

const open = (name) => page.getByRole("link", { name, exact: true }).click();
const show = (path) => page.goto(`${places.dev}#files?path=${path}`);

async function downloaded(work) {
  const [download] = await Promise.all([page.waitForEvent("download"), work()]);
  return readFile(await download.path());
}

await claim("buckets are created and browsed; files are downloaded and deleted", async () => {
  await page.goto(`${places.dev}#files`);
  await press("Create a bucket");
  await confirm("Create", { Name: "site" });
  await redis("FILE.PUT", "site/<i>/<b>x", { base64: "/wA=" });
  await open("<i>/");
  await see("<b>x", card("Files"));
  await auditWidths();
  assert.deepEqual([...(await downloaded(() => press("Download site/<i>/<b>x")))], [255, 0]);
  await press("Delete site/<i>/<b>x");
  await confirm("Delete");
  await see("No file is found");
});

await claim(
  "an upload in parts arrives whole, and replaces a file only on request",
  async () => {
    const buffer = randomBytes(8 * 2 ** 20 + 1);
    await redis("FILE.PUT", "site/a", "old");
    await page.goto(`${places.dev}#files?prefix=site`);
    await press("Upload");
    await dialog.getByLabel("Files", { exact: true }).setInputFiles([
      { name: "a", mimeType: "text/plain", buffer: Buffer.from("new") },
      { name: "large", mimeType: "application/x-noise", buffer },
    ]);
    await press("Upload", dialog);
    await see("The file a already exists", dialog);
    await dialog.getByLabel("Replace existing files").check();
    await confirm("Upload");
    assert.equal(await redis("FILE.GET", "site/a"), "new");
    await press("Download site/large");
    assert.ok(buffer.equals(await downloaded(() => confirm("Download"))));
  },
  /409/,
);

await claim("a preview shows a picture, and never runs a stored page", async () => {
  await redis("FILE.PUT", "site/dot.gif", { base64: PIXEL });
  await show("site/dot.gif");
  await page.waitForFunction(() => document.querySelector("img.preview")?.naturalWidth === 1);
  for (const [name, type] of [
    ["a.html", "text/html"],
    ["b.svg", "image/svg+xml"],
  ]) {
    await redis("FILE.PUT", `site/${name}`, SCRIPT + name, "TYPE", type);
    await show(`site/${name}`);
    await see(SCRIPT + name, card("Preview"));
  }
  await redis("FILE.PUT", "site/c.png", SCRIPT, "TYPE", "image/svg+xml");
  await show("site/c.png");
  const decoding = () =>
    page.locator("img.preview").evaluate((img) =>
      img.decode().then(
        () => "decoded",
        () => "refused",
      ),
    );
  assert.equal(await decoding(), "refused");
  assert.equal(await page.evaluate("window.ran"), undefined);
  assert.equal(page.frames().length, 1);
});

await claim("a file is shared by a link; a bucket is emptied and deleted", async () => {
  await show("site/a");
  await press("Share");
  await press("Make a link", dialog);
  const url = await page.getByRole("textbox", { name: "Link" }).inputValue();
  assert.equal(await (await fetch(url)).text(), "new");
  await confirm("Close");
  await page.getByRole("navigation", { name: "Path" }).getByText("site").click();
  await press("Delete all");
  await confirm("Delete", { Confirmation: "site/" });
  await page.goto(`${places.dev}#files`);
  await press("Delete site");
  await confirm("Delete");
  assert.ok((await redis("FILE.BUCKETS")).every(({ name }) => name !== "site"));
});

await claim("a bucket shows its rules", async () => {
  await redis("FILE.CREATE", "ruled");
  const rule =
    "<Prefix>&lt;b&gt;</Prefix><Status>Enabled</Status><Expiration><Days>7</Days></Expiration>";
  const body = `<LifecycleConfiguration><Rule>${rule}</Rule></LifecycleConfiguration>`;
  assert.ok((await fetch(`${places.s3}ruled?lifecycle`, { method: "PUT", body })).ok);
  const grant = {
    Effect: "Allow",
    Principal: "*",
    Action: "s3:GetObject",
    Resource: "arn:aws:s3:::ruled/*",
  };
  await redis("FILE.POLICY", "ruled", "SET", JSON.stringify({ Statement: [grant] }));
  await page.goto(`${places.dev}#files`);
  await press("Rules ruled");
  await see(/Prefix: <b>.*Days: 7/s, card("Lifecycle rules"));
  await see("s3:GetObject", card("Policy"));
  await see("The bucket has none", card("CORS rules"));
  await auditWidths();
});

await claim("the storage shows the disks, the codes, and how many nodes may fail", async () => {
  await redis("FILE.CREATE", "large");
  const body = randomBytes(2 ** 20);
  assert.ok((await fetch(`${places.s3}large/one`, { method: "PUT", body })).ok);
  await page.goto(`${places.dev}#files`);
  await press("Storage");
  await see("serving", card("Disks"));
  await see(/large\s*copies/, card("Codes"));
  await see(/may fail\s*2/, card("Large files"));
  await auditWidths();
});
