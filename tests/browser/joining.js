// A cluster that changes under the page.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { card, claim, confirm, page, places, press, see } from "./harness.js";

await claim("a node that joins appears with its zone, and is drained and used again", async () => {
  await page.goto(`${places.dev}#nodes`);
  const node = spawn(places.join[0], places.join.slice(1), { stdio: "ignore" });
  const ended = once(node, "exit");
  try {
    const row = card("4 nodes").getByRole("row").filter({ hasText: "east" });
    await see(/^up$/, row);
    await press("Drain node 4");
    await confirm("Drain");
    await see("draining", row);
    await press("Cancel drain of node 4");
    await see(/^up$/, row);
  } finally {
    node.kill("SIGKILL");
    await ended;
  }
});
