// bullmq_rate.js PORT SECONDS: prints how many jobs a second are added and completed.
import { Queue, Worker } from "bullmq";

const IN_FLIGHT = 50;
const [port, seconds] = process.argv.slice(2).map(Number);
const options = { connection: { host: "127.0.0.1", port } };
const name = `rate${process.pid}`;
const queue = new Queue(name, options);
const worker = new Worker(name, async () => {}, { ...options, concurrency: IN_FLIGHT });
await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);

let completed = 0;
const add = () => queue.add("nothing", {}, { removeOnComplete: true });
worker.on("completed", () => {
  completed++;
  add();
});
for (let i = 0; i < IN_FLIGHT; i++) add();
setTimeout(() => {
  console.log(completed / seconds);
  process.exit(0);
}, seconds * 1000);
