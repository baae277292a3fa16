// The first minute of a newcomer, which the README shows.
import assert from "node:assert/strict";
import { audit, card, claim, linger, page, places, press, screenshot, see } from "./harness.js";

await claim("from the card: kill the leader, see gap and verdict, read why, restart", async () => {
  await page.goto(places.dev);
  await see("3 of 3 nodes up");
  await press("Start checker");
  await see("No acknowledged write was lost");
  await linger(16e3);
  const { leader } = await (await fetch(`${places.nodes[0]}v1/replica?keyspace=default`)).json();
  await press("Kill the leader");
  await see(`You killed node ${leader}`, card("Timeline"));
  await see("Serving, with 1 node unreachable");
  await assert.rejects(fetch(`${places.nodes[leader - 1]}livez`));
  await see(new RegExp(`Node [^${leader}] leads default`), card("Timeline"));
  await page.getByLabel("Writes fail or wait").first().waitFor();
  await see(/^[1-9][\d.]* m?s$/, card("Break it"));
  await see("No acknowledged write was lost");
  await linger(4e3);
  await screenshot("killed");
  await audit();
  await page.getByRole("link", { name: "Events", exact: true }).click();
  await see(`Press Restart for node ${leader}`, card("Why"));
  await page.goBack();
  await press(`Restart node ${leader}`);
  await see("3 of 3 nodes up");
  await see("No acknowledged write was lost");
  await linger(5e3);
  await screenshot("restarted", { colorScheme: "dark" });
  await press("Stop checker");
});
