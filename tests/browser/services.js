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

await claim(
  "a service shows its calls, its breaker can be held open, and routes are listed",
  async () => {
    await redis("SERVICE.REGISTER", "pay", "p1", "127.0.0.1", new URL(places.dev).port);
    await redis(
      "PROXY.SET",
      "route",
      "till",
      '{"service":"pay","host":"pay.example","login":true}',
    );
    await redis("SERVICE.FIND", "NAME", "pay");
    await redis("SERVICE.CALL", "pay", "GET", "/");
    await page.goto(`${places.dev}#services`);
    await see("pay.example/", card("Routes"));
    await press("Breaker of pay");
    await page.getByLabel("State").selectOption("open");
    await confirm("Apply");
    await see("open by hand", card("Names"));
    await audit();
    await redis("PROXY.DELETE", "breaker", "pay");
  },
);
