// node starter.js PORT CLIENTS SECONDS: each client starts a workflow and waits for its end, again
// and again. Prints how many have ended, and in how many seconds.
import { randomUUID } from "node:crypto";
import process from "node:process";
import { Client, Connection } from "@temporalio/client";

const [port, clients, seconds] = process.argv.slice(2).map(Number);
const connection = await Connection.connect({ address: `127.0.0.1:${port}` });
const { workflow } = new Client({ connection });
const runOne = () =>
  workflow.execute("threeCalls", { taskQueue: "bench", workflowId: randomUUID() });

await runOne();
const begin = performance.now();
let ended = 0;
async function work() {
  for (; performance.now() < begin + 1000 * seconds; ended++) await runOne();
}
await Promise.all(Array.from({ length: clients }, work));
console.log(JSON.stringify({ ended, seconds: (performance.now() - begin) / 1000 }));
await connection.close();
