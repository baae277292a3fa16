// A page of another origin uses the S3 port. tests/protocols/s3/test_browsers.py starts this.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { browser, claim, page, places } from "./harness.js";

const shop = createServer((_, response) => {
  response.writeHead(200, { "Content-Type": "text/html; charset=utf-8" }).end("<p>shop");
});
await once(shop.listen(0, "127.0.0.1"), "listening");
const SHOP = `http://shop.test:${shop.address().port}/`;
const NO_ICON = /status of 403/; // Chromium asks the S3 port for favicon.ico

// Returns a PNG that is 7 pixels wide.
async function drawImage() {
  await page.goto(SHOP);
  const url = await page.evaluate(() =>
    Object.assign(document.createElement("canvas"), { width: 7 }).toDataURL(),
  );
  return Buffer.from(url.split(",")[1], "base64");
}

const shownWidth = (url) =>
  page.evaluate(async (src) => {
    const image = Object.assign(new Image(), { crossOrigin: "anonymous", src });
    await document.body.appendChild(image).decode();
    return image.naturalWidth;
  }, url);

await claim("a page uploads by a presigned PUT, reads the ETag, and shows the image", async () => {
  const bytes = [...(await drawImage())];
  const etag = await page.evaluate(
    async ([url, content]) => {
      const body = new Blob([new Uint8Array(content)], { type: "image/png" });
      return (await fetch(url, { method: "PUT", body })).headers.get("ETag");
    },
    [places.put, bytes],
  );
  assert.match(etag, /^"[0-9a-f]{32}"$/);
  assert.equal(await shownWidth(places.getPut), 7);
});

await claim("a page uploads by a form, is sent back, and shows the image", async () => {
  const buffer = await drawImage();
  const fields = { ...places.form.fields, success_action_redirect: `${SHOP}done` };
  await page.evaluate(
    ([action, hidden]) => {
      const add = (parent, tag, members) =>
        parent.appendChild(Object.assign(document.createElement(tag), members));
      const enctype = "multipart/form-data";
      const form = add(document.body, "form", { action, method: "post", enctype });
      for (const [name, value] of Object.entries(hidden))
        add(form, "input", { type: "hidden", name, value });
      add(form, "input", { type: "file", name: "file" });
      add(form, "button", { name: "after", textContent: "Upload" });
    },
    [places.form.url, fields],
  );
  await page.setInputFiles("[type=file]", { name: "é 1.png", mimeType: "image/png", buffer });
  await page.click("button");
  await page.waitForURL(/\/done\?/);
  assert.equal(new URL(page.url()).searchParams.get("key"), "forms/é 1.png");
  assert.equal(await shownWidth(places.getForm), 7);
});

await claim(
  "a page can neither read nor change a cluster without users",
  async () => {
    await page.goto(SHOP);
    const outcomes = await page.evaluate(async (url) => {
      const outcome = (options) =>
        fetch(url, options).then(
          ({ status }) => status,
          () => "hidden",
        );
      return [await outcome({}), await outcome({ method: "PUT", body: "changed" })];
    }, places.unprotected);
    assert.deepEqual(outcomes, ["hidden", 403]);
  },
  /CORS policy|ERR_FAILED|status of 403/,
);

await claim(
  "a stored page runs no script and has no origin, whatever type a link gives it",
  async () => {
    for (const url of places.pages) {
      await page.goto(url);
      assert.deepEqual(await page.evaluate("[window.ran, origin]"), [undefined, "null"]);
    }
  },
  new RegExp(`Blocked script execution|${NO_ICON.source}`),
);

await claim(
  "a stored sound plays in its own tab, and an attachment is saved under its name",
  async () => {
    await page.goto(places.sound);
    await page.waitForFunction(() => document.querySelector("video").readyState > 0);
    await page.goto(SHOP);
    const [download] = await Promise.all([
      page.waitForEvent("download"),
      page.evaluate((url) => location.assign(url), places.attachment),
    ]);
    assert.equal(download.suggestedFilename(), "saved.html");
  },
  NO_ICON,
);

await browser.close();
shop.close();
