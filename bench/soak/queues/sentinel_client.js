// A writer with ioredis that knows only Sentinel addresses. See ../test_sentinel.py.
import readline from "node:readline";
import Redis from "ioredis";

const ports = process.env.SENTINEL_PORTS.split(" ");
const sentinels = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const redis = new Redis({ name: "mymaster", sentinels });
redis.on("error", (error) => console.error(error.message));

for await (const number of readline.createInterface(process.stdin)) {
  await redis.hset("runs:ioredis", number, 1);
  console.log(number);
}
