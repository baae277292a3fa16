// rascal creates its virtual host through the management API, passes one message, and deletes the
// virtual host again. The arguments are the ports of AMQP and of the API.
import assert from "node:assert/strict";
import { once } from "node:events";
import rascal from "rascal";

const [port, apiPort] = process.argv.slice(2).map(Number);
const login = { hostname: "127.0.0.1", user: "guest", password: "guest" };
const broker = await rascal.BrokerAsPromised.create(
  rascal.withDefaultConfig({
    vhosts: {
      rascal: {
        assert: true,
        check: true,
        connection: { ...login, port, management: { ...login, port: apiPort } },
        exchanges: ["events"],
        queues: ["jobs"],
        bindings: ["events[job.#] -> jobs"],
        publications: { event: { exchange: "events", routingKey: "job.new" } },
        subscriptions: { job: { queue: "jobs" } },
      },
    },
  }),
);
broker.on("error", assert.ifError);
const subscription = await broker.subscribe("job");
const received = once(subscription, "message");
await broker.publish("event", "resize 7");
const [, content, acknowledge] = await received;
assert.equal(content, "resize 7");
acknowledge();
await broker.nuke();
