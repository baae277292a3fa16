// cluster_client.js PORT: a writer with the cluster client of ioredis. See test_cluster_clients.py.
import readline from "node:readline";
import Redis from "ioredis";

const cluster = new Redis.Cluster([{ host: "127.0.0.1", port: Number(process.argv[2]) }]);
cluster.on("error", (error) => console.error(error.message));
const order = new Promise((resolve) => readline.createInterface(process.stdin).once("line", resolve));
let ends = false;
order.then(() => (ends = true));

for (let number = 0; !ends; number++) {
  await cluster.set(`ioredis${number}`, number);
  console.log(number);
}
let count = 0;
for (const primary of cluster.nodes("master")) {
  for await (const keys of primary.scanStream({ match: "ioredis*", count: 1000 })) count += keys.length;
}
console.log(count);
process.exit(0);
