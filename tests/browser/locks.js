// The page of the locks. It comes last, because the first lease adds a keyspace.
import { audit, card, claim, confirm, page, places, press, redis, see } from "./harness.js";

await claim("a lock shows its holder, and passes to the next one when it is revoked", async () => {
  for (const label of ["<b>first</b>", "second"]) {
    const lease = await redis("LEASE.GRANT", 600e3, "LABEL", label);
    await redis("LOCK.ACQUIRE", "job", lease, "STAY");
  }
  await page.goto(`${places.dev}#locks`);
  await see("<b>first</b>", card("In use"));
  await audit();
  await press("Revoke job");
  await confirm("Revoke");
  await see("second", card("In use"));
});
