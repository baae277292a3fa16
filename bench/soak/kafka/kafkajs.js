// kafkajs against the brokers in its arguments. A producer writes transactions and aborts every
// third, while two members of a group read what is committed. The script prints "round" after each
// round of transactions, and finishes its work when its standard input ends.
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import kafkajs from "kafkajs";

const TOPIC = "orders", PARTITIONS = 8, PATIENCE_MS = 120_000;
const kafka = new kafkajs.Kafka({
  brokers: process.argv.slice(2),
  logLevel: kafkajs.logLevel.NOTHING,
  retry: { retries: 30, initialRetryTime: 50, maxRetryTime: 1000 },
});
const outcomes = new Map(); // by the number of a transaction
const read = Array.from({ length: PARTITIONS }, () => new Map()); // from offset to number

async function join() {
  const consumer = kafka.consumer({ groupId: "readers", maxWaitTimeInMs: 200, heartbeatInterval: 500 });
  await consumer.connect();
  await consumer.subscribe({ topic: TOPIC, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ partition, message }) => {
      const offset = Number(message.offset), number = Number(message.value);
      assert.equal(read[partition].get(offset) ?? number, number, "an offset keeps its record");
      read[partition].set(offset, number);
    },
  });
  return consumer;
}

let producer = null;

// After any error a new producer takes over, which ends the transaction of the old one.
async function transact(number, commits) {
  outcomes.set(number, "aborted");
  try {
    producer ??= kafka.producer({
      transactionalId: "writer",
      maxInFlightRequests: 1,
      idempotent: true,
      createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
    });
    await producer.connect();
    const transaction = await producer.transaction();
    // When kafkajs repeats a send to several brokers, it can skip a partition, or send its records
    // again under new sequence numbers. So each send has one partition.
    for (const partition of read.keys()) {
      const messages = [{ partition, value: String(number) }];
      await transaction.send({ topic: TOPIC, messages, compression: kafkajs.CompressionTypes.GZIP });
    }
    if (!commits) return await transaction.abort();
    outcomes.set(number, "unknown");
    await transaction.commit();
    outcomes.set(number, "committed");
  } catch (error) {
    console.error(`transaction ${number}: ${error.message}`);
    await producer.disconnect();
    producer = null;
  }
}

const admin = kafka.admin();
await admin.createTopics({ topics: [{ topic: TOPIC, numPartitions: PARTITIONS }] });
const consumers = await Promise.all([join(), join()]);

let goesOn = true, number = 0;
process.stdin.on("end", () => (goesOn = false)).resume();
while (goesOn || outcomes.get(number) !== "committed") {
  await transact(++number, number % 3 !== 0);
  if (number % 10 === 0) console.log("round");
}
for (const end = Date.now() + PATIENCE_MS; !read.every((one) => [...one.values()].includes(number)); await pause(50))
  assert.ok(Date.now() < end, "the group reads the last transaction");

const numbers = read.map((one) => [...one].sort((a, b) => a[0] - b[0]).map((entry) => entry[1]));
const seen = new Set(numbers[0]);
const wanted = [...outcomes]
  .filter(([one, outcome]) => outcome === "committed" || (outcome === "unknown" && seen.has(one)))
  .map(([one]) => one);
for (const one of numbers) assert.deepEqual(one, wanted);

const [group] = (await admin.describeGroups(["readers"])).groups;
assert.equal(group.protocolType, "consumer");
await Promise.all([producer, ...consumers].map((client) => client.disconnect()));
const [{ partitions }] = await admin.fetchOffsets({ groupId: "readers", topics: [TOPIC] });
assert.ok(partitions.every(({ offset }) => Number(offset) > 0), "the group has committed offsets");
await admin.deleteTopics({ topics: [TOPIC] });
await admin.disconnect();
console.error(`${wanted.length} of ${number} transactions were committed, and each was read whole and once`);
