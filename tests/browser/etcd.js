// The page of etcd's store. It comes last, because the first request adds a keyspace.
import { audit, card, claim, page, places, post, see } from "./harness.js";

const ask = (route, body) => post(places.etcd + route, body);
const fact = (name, value) =>
  see(new RegExp(`^${name}${value}$`), card("Store").locator("dl.facts"));

await claim("the page of etcd follows its revision, keys, leases and watches", async () => {
  await ask("lease/grant", { TTL: 600, ID: 7 });
  for (const key of ["a", "a", "b"])
    await ask("kv/put", { key: btoa(key), value: btoa("x".repeat(2047)), lease: 7 });
  const watch = await ask("watch", { create_request: { key: btoa("a") } });
  await page.goto(`${places.dev}#etcd`);
  const shown = { Revision: 4, Keys: 2, History: "2 KiB", Leases: 1, Watches: 1 };
  for (const [name, value] of Object.entries(shown)) await fact(name, value);
  await audit();
  await ask("kv/compaction", { revision: 4 });
  await fact("Compacted at", 4);
  await watch.body.cancel();
  await fact("Watches", 0);
});
