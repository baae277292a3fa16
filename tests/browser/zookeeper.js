// The page of ZooKeeper's tree. It comes last, because the first session adds a keyspace.
import { once } from "node:events";
import { connect } from "node:net";
import { audit, card, claim, page, places, see } from "./harness.js";

await claim("the page of ZooKeeper walks the tree, and lists the sessions", async () => {
  const handshake = Buffer.alloc(32);
  handshake.writeInt32BE(28, 0);
  handshake.writeInt32BE(40e3, 16);
  const client = connect(places.zookeeper, "127.0.0.1");
  client.write(handshake);
  await once(client, "data");
  await page.goto(`${places.dev}#zookeeper`);
  await see(`127.0.0.1:${client.localPort}`, card("Sessions"));
  await audit();
  for (const name of ["zookeeper", "config"])
    await card("Tree").getByRole("link", { name, exact: true }).click();
  await see(/^world:anyone:r$/, card("Tree"));
  client.destroy();
});
