// node worker.js PORT BACKEND: runs the workflows of Temporal at PORT, whose activities call nginx.
import http from "node:http";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { NativeConnection, Worker } from "@temporalio/worker";

const [port, backend] = process.argv.slice(2);
const agent = new http.Agent({ keepAlive: true });

function call() {
  return new Promise((resolve, reject) => {
    const read = (response) => response.resume().on("end", resolve);
    http.get({ host: "127.0.0.1", port: backend, agent }, read).on("error", reject);
  });
}

const worker = await Worker.create({
  connection: await NativeConnection.connect({ address: `127.0.0.1:${port}` }),
  taskQueue: "bench",
  workflowsPath: fileURLToPath(new URL("workflow.js", import.meta.url)),
  activities: { call },
});
await worker.run();
