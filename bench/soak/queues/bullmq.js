// bullmq.js work|add: a worker, or a producer. See ../test_job_queues.py.
import { createInterface } from "node:readline";
import { Queue, QueueEvents, Worker } from "bullmq";
import Redis from "ioredis";

const [role, port] = [process.argv[2], process.env.QUEUE_PORT];
const connect = () => new Redis({ host: "127.0.0.1", port, maxRetriesPerRequest: null });

if (role === "work") {
  const run = async ({ data: { number }, attemptsMade }) => {
    if (number % 10 === 3 && attemptsMade === 0) throw new Error("the first attempt fails");
    return number;
  };
  const worker = new Worker("jobs", run, { connection: connect(), concurrency: 4 });
  worker.on("error", (error) => console.error(error));
} else {
  // A run counts when its event has arrived, so the stream of events must not lose one either.
  const redis = connect();
  const events = new QueueEvents("jobs", { connection: connect(), lastEventId: "0" });
  events.on("completed", ({ returnvalue }) => redis.hincrby("runs:bullmq", returnvalue, 1));
  events.on("error", (error) => console.error(error));
  const queue = new Queue("jobs", { connection: connect() });
  for await (const line of createInterface({ input: process.stdin })) {
    const number = Number(line);
    const kinds = [{ delay: 50 }, { priority: 1 + (number % 3) }, {}, {}];
    const options = { attempts: 3, removeOnComplete: 20, ...kinds[number % kinds.length] };
    await queue.add("count", { number }, options);
    console.log(number);
  }
}
