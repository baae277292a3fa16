// The site of the manual, and the dashboard's links to it. tests/docs/test_site.py starts this.
import assert from "node:assert/strict";
import { auditWidths, browser, claim, page, places, see } from "./harness.js";

const results = page.getByRole("region", { name: "Results" }).getByRole("link");
const search = (words) => page.getByRole("searchbox").fill(words);

await claim("the search finds names and words, and asks no other host", async () => {
  const requests = [];
  page.on("request", (request) => requests.push(request.url()));
  await page.goto(`${places.site}guide/queues.html`);
  await auditWidths();

  await search("disk-full");
  await see("Findings: disk-full", results.first());
  await results.first().click();
  await see("A disk is full", page.locator("tr:target"));

  // The result is on the page that is open.
  await search("node-down");
  await see("Findings: node-down", results.first());
  await results.first().click();
  await see("A node does not answer", page.locator("tr:target"));

  await search("Majority lost for good");
  await see("Recover: A majority is lost for good", results.first());
  await search("no-such-word-anywhere");
  await see("0 results");
  assert.deepEqual(
    requests.filter((url) => !url.startsWith(places.site)),
    [],
  );
});

async function follow(name) {
  const opened = page.context().waitForEvent("page");
  await page.getByRole("link", { name }).first().click();
  return opened;
}

await claim("the dashboard links a finding and a page to the manual", async () => {
  await page.goto(`${places.node}#events`);
  const finding = await follow("node-down in the manual");
  await see("A node does not answer", finding.locator("tr:target"));
  await finding.close();
  const help = await follow("Manual for this page");
  await help.getByRole("heading", { name: "Monitor", exact: true }).waitFor();
});

await browser.close();
