// The other buttons of `asterias dev`, and pages whose node dies.
import assert from "node:assert/strict";
import { card, claim, page, places, post, press, redis, see } from "./harness.js";

const order = (query) => post(`${places.dev}v1/dev?${query}`, {});
const writes = (node, label) =>
  card("Break it")
    .getByRole("listitem")
    .nth(node - 1)
    .getByLabel(label)
    .waitFor();

await claim("a node that is cut off or frozen serves nothing, and no write is lost", async () => {
  await page.goto(places.dev);
  await press("Cut 1–2");
  await press("Cut 1–3");
  await see("Heal 1–2");
  await see("Heal 1–3");
  await writes(1, "Writes fail");
  await writes(2, "Writes succeed");
  await see(/^[\d.]+ s$/, card("Gap").locator("p"));
  // Until the node gives its silent connections up, a slow leader and a lost one look the same.
  for (let asked = 0; (await fetch(`${places.nodes[0]}readyz`)).status !== 503; asked++)
    assert.ok(asked < 60, "the node stays ready");
  await see("cut off", card("Map"));
  await see("Press Heal 1–2", card("Why"));
  await press("Heal 1–2");
  await press("Heal 1–3");
  await writes(1, "Writes succeed");
  await press("Freeze node 2");
  await see("frozen", card("Map"));
  await writes(2, "Writes fail");
  await press("Resume node 2");
  await writes(2, "Writes succeed");
  await see("No acknowledged write was lost");
});

await claim(
  "a dialog adds any fault, and one button heals them all",
  async () => {
    await page.goto(places.dev);
    await press("Add a fault");
    await page.getByLabel("Amount").fill("soon");
    await press("Inject");
    await see("such as 100ms, not 'soon'");
    await page.getByLabel("Amount").fill("20ms");
    await press("Inject");
    await see("delay 20ms: links 1–2, 1–3", card("Break it"));
    await press("Heal all");
    await see("You healed all nodes");
  },
  /status of 400/,
);

await claim("the page outlives all nodes, and gives no verdict that it cannot check", async () => {
  await page.goto(places.dev);
  await press("Stop node 1");
  await see("1 node unreachable");
  assert.equal(await redis("SET", "outlives", "yes"), "OK");
  await press("Kill node 2");
  await press("Kill node 3");
  await see("No node answers");
  await page.reload();
  await see("No verdict yet");
  const refusals = {
    "op=kill&node=2": 409,
    "op=kill&node=9": 400,
    "op=cut&node=1&other=1": 400,
    "op=": 400,
  };
  for (const [query, status] of Object.entries(refusals))
    assert.equal((await order(query)).status, status, query);
  for (const node of [1, 2, 3]) await press(`Restart node ${node}`);
  await see("3 of 3 nodes up");
  await see("No acknowledged write was lost");
});

await claim(
  "the page of a node says when it is gone, offers the others, and comes back",
  async () => {
    await page.goto(places.nodes[0]);
    await see("3 of 3 nodes up");
    assert.equal(await card("Break it").count(), 0);
    assert.equal((await post(`${places.nodes[0]}v1/dev?op=kill&node=2`, {})).ok, false);
    await order("op=kill&node=1");
    await see("The state is not known");
    assert.equal(await page.getByText("Open node 2").getAttribute("href"), places.nodes[1]);
    await order("op=restart&node=1");
    await see("Live · node 1");
  },
  /net::ERR_/,
);

await claim("the checker notices a single missing write, and deletes its keys", async () => {
  await page.goto(places.dev);
  await press("Restart node 3");
  await see("You restarted node 3 (SIGTERM)");
  await see("No acknowledged write was lost");
  const [key] = await redis("KEYS", "asterias-checker-*-2");
  await redis("LPOP", key);
  await see("1 acknowledged write lost");
  await writes(3, "Writes succeed");
  await press("Stop checker");
  await page.getByRole("button", { name: "Start checker", disabled: false }).waitFor();
  assert.deepEqual(await redis("KEYS", "asterias-checker-*"), []);
});
