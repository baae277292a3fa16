// amqplib.js URL URL URL: what applications do with amqplib. Each claim gets a confirm channel at
// each of three nodes. See ../test_amqplib.py.
import { deepEqual, equal, ok, rejects } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { setTimeout as pause } from "node:timers/promises";
import amqp from "amqplib";

const PATIENCE_MS = 60_000;
const urls = process.argv.slice(2);
const bytes = (value) => Buffer.from(String(value));
const texts = (messages) => messages.map((message) => message.content.toString());

// Returns the first `count` messages of the queue.
function receive(channel, queue, count) {
  return new Promise((resolve, reject) => {
    const messages = [];
    const take = (message) => {
      if (messages.push(message) === count) resolve(messages);
    };
    channel.consume(queue, take, { noAck: true }).catch(reject);
  });
}

const claims = {
  async "two workers share 5,000 confirmed jobs, each in the order of sending"(sender, ...workers) {
    await sender.assertQueue("jobs", { arguments: { "x-queue-type": "quorum" } });
    const shares = workers.map(() => []);
    for (const [i, worker] of workers.entries()) {
      await worker.prefetch(20);
      await worker.consume("jobs", (job) => {
        shares[i].push(Number(job.content));
        worker.ack(job);
      });
    }
    const numbers = [...Array(5000).keys()];
    for (const number of numbers)
      if (!sender.sendToQueue("jobs", bytes(number), { persistent: true }))
        await once(sender, "drain");
    await sender.waitForConfirms();
    while (shares.flat().length < numbers.length) await pause(20);
    const sorted = (some) => [...some].sort((a, b) => a - b);
    deepEqual(sorted(shares.flat()), numbers);
    for (const share of shares) {
      ok(share.length > 0, "a worker got no job");
      deepEqual(share, sorted(share));
    }
    for (const worker of workers) await worker.close();
    equal((await sender.checkQueue("jobs")).messageCount, 0);
  },

  async "topic and headers exchanges route through a fanout exchange"(sender, first, second) {
    await sender.assertExchange("all", "fanout");
    const receiving = [];
    for (const [channel, type, pattern, match] of [
      [first, "topic", "*.error.#"],
      [second, "headers", "", { "x-match": "all", level: 3 }],
    ]) {
      await channel.assertExchange(type, type);
      await channel.bindExchange(type, "all", "");
      const { queue } = await channel.assertQueue("", { exclusive: true });
      await channel.bindQueue(queue, type, pattern, match);
      receiving.push(receive(channel, queue, 2));
    }
    for (const [level, key] of ["a.info", "a.error", "b.info", "b.warning"].entries())
      sender.publish("all", key, bytes(key), { headers: { level } });
    sender.publish("all", "c.error.disk", bytes("last"), { headers: { level: 3 } });
    deepEqual((await Promise.all(receiving)).map(texts), [
      ["a.error", "last"],
      ["b.warning", "last"],
    ]);
  },

  async "a message of 16 MiB keeps its body, properties and headers"(sender, receiver) {
    const headers = { text: "é", number: -1.5, list: [1, "a", null], table: { raw: bytes("b") } };
    const properties = { contentType: "a/b", messageId: "m", timestamp: 1700000000, headers };
    const body = randomBytes(16 << 20);
    await sender.assertQueue("large");
    sender.sendToQueue("large", body, properties);
    const [message] = await receive(receiver, "large", 1);
    ok(message.content.equals(body), "the body differs");
    for (const [name, value] of Object.entries(properties))
      deepEqual(message.properties[name], value);
  },

  async "a call is answered by direct reply-to"(client, server) {
    await server.assertQueue("calls");
    const answer = ({ content, properties: { replyTo, correlationId } }) =>
      server.sendToQueue(replyTo, bytes(2 * Number(content)), { correlationId });
    await server.consume("calls", answer, { noAck: true });
    const replyTo = "amq.rabbitmq.reply-to";
    await client.consume(replyTo, (reply) => client.emit("reply", reply), { noAck: true });
    client.sendToQueue("calls", bytes(21), { replyTo, correlationId: "c" });
    const [reply] = await once(client, "reply");
    deepEqual([reply.content.toString(), reply.properties.correlationId], ["42", "c"]);
  },

  async "rejected and expired messages become dead letters"(sender, receiver) {
    await sender.assertQueue("dead");
    await sender.assertQueue("mortal", { deadLetterExchange: "", deadLetterRoutingKey: "dead" });
    sender.sendToQueue("mortal", bytes("first"));
    await sender.waitForConfirms();
    sender.reject(await sender.get("mortal"), false);
    sender.sendToQueue("mortal", bytes("second"), { expiration: 50 });
    const letters = await receive(receiver, "dead", 2);
    const reasons = letters.map(({ properties }) => properties.headers["x-death"][0].reason);
    deepEqual(reasons, ["rejected", "expired"]);
  },

  async "a higher priority comes first, and a closed channel gives back"(sender, first, second) {
    await sender.assertQueue("ranked", { maxPriority: 5 });
    for (const priority of [1, 5, 3]) sender.sendToQueue("ranked", bytes(priority), { priority });
    await sender.waitForConfirms();
    await first.get("ranked");
    await first.close();
    const messages = await receive(second, "ranked", 3);
    deepEqual(texts(messages), ["5", "3", "1"]);
    ok(messages[0].fields.redelivered, "the first message is not marked as redelivered");
  },

  async "a publisher hears of a missing route and of a full queue"(sender) {
    sender.publish("amq.direct", "nowhere", bytes("lost"), { mandatory: true });
    equal((await once(sender, "return"))[0].fields.replyCode, 312);
    await sender.assertQueue("short", { maxLength: 1, overflow: "reject-publish" });
    sender.sendToQueue("short", bytes("fits"));
    await sender.waitForConfirms();
    sender.sendToQueue("short", bytes("does not fit"));
    await rejects(sender.waitForConfirms(), /nacked/);
  },

  async "a consumer hears that its queue is deleted"(owner, consumer) {
    await owner.assertQueue("brief");
    await consumer.consume("brief", (message) => consumer.emit("heard", message));
    const [[message]] = await Promise.all([once(consumer, "heard"), owner.deleteQueue("brief")]);
    equal(message, null);
  },

  async "a missing queue and a differing declaration have their codes"(first, second) {
    await rejects(first.checkQueue("missing"), { code: 404 });
    await second.assertQueue("settled", { messageTtl: 1000 });
    await rejects(second.assertQueue("settled", { messageTtl: 2000 }), { code: 406 });
  },
};

let passed = 0;
for (const [text, show] of Object.entries(claims)) {
  const connections = await Promise.all(urls.map((url) => amqp.connect(url)));
  const channels = await Promise.all(connections.map((one) => one.createConfirmChannel()));
  for (const one of [...connections, ...channels])
    one.on("error", (error) => console.log(`  ${error.message}`));
  const late = pause(PATIENCE_MS, new Error(`no end within ${PATIENCE_MS} ms`));
  const failure = await Promise.race([show(...channels).catch((error) => error), late]);
  console.log(failure ? `not ok ${text}: ${failure.stack}` : `ok ${text}`);
  if (!failure) ++passed;
  await Promise.allSettled(connections.map((one) => one.close()));
}
console.log(`figure: ${passed} of ${Object.keys(claims).length} claims hold with amqplib`);
process.exit(passed === Object.keys(claims).length ? 0 : 1);
