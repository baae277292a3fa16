// The page of the services. It comes late, because the first instance adds a keyspace.
import { audit, card, claim, confirm, page, places, press, redis, see } from "./harness.js";

await claim("a service shows its instances, and one can be removed", async () => {
  await redis("SERVICE.REGISTER", "shop/web", "w1", "10.0.0.7", 80, "ATTRIBUTE", "a", "<b>x</b>");
  await redis("SERVICE.LINK", "www", "shop/web");
  await page.goto(`${places.dev}#services`);
  await press("Show www");
  await see("a=<b>x</b>", card("Instances of www"));
  await audit();
  await press("Deregister w1");
  await confirm("Deregister");
  await see("No instance", card("Instances of www"));
});
