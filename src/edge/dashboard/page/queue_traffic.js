// What passes through one queue: its charts, its consumers, and the bindings that lead to it.
import { get } from "./api.js";
import { identity } from "./bytes.js";
import { chart } from "./chart.js";
import { h } from "./dom.js";
import { count, rate } from "./format.js";
import { slice } from "./pager.js";
import { card, table, trouble } from "./parts.js";
import { Source } from "./source.js";
import { nameLink, stored, visit } from "./stored.js";
import { WINDOW_MS } from "./stream.js";

const ROWS = 25;

let points = [];

export function notePoint({ name, ready, unacked }, rates) {
  const [at, queue] = [Date.now(), identity(name)];
  const [put, acked] = ["put", "acked"].map((of) => rates.perSecond([name, of]) ?? 0);
  points = points.filter((point) => at - point.at < WINDOW_MS);
  points.push({ at, queue, ready, unacked, put, acked });
}

export function queueCharts({ name }) {
  const own = points.filter(({ queue }) => queue === identity(name));
  const one = (title, hint, format, series) =>
    chart({ title, hint, format, series, least: 5, own });
  return h(
    "div.charts",
    own.length > 0 && [
      one("Messages", "The messages in the queue.", count, {
        ready: (point) => point.ready,
        unacked: (point) => point.unacked,
      }),
      one("Messages per second", "The messages that arrive and are acknowledged.", rate, {
        in: (point) => point.put,
        acks: (point) => point.acked,
      }),
    ],
  );
}

const itemsOf = async (path, name) => (await get(`queue/${path}`, { name })).items;
const consumers = new Source((name, hasAny) => (hasAny ? itemsOf("consumers", name) : []), 5e3);
// The node reads all bindings of the virtual host for this.
export const sources = new Source(
  async (name) => (await itemsOf("bindings", name)).filter((one) => one.source),
  30e3,
);

function listCard(title, { value, error }, columns, row, ifNone) {
  const noun = title.toLowerCase();
  const [rows, buttons] = slice(noun, value ?? [], noun, ROWS);
  return card(
    title,
    buttons,
    trouble(error),
    value &&
      (rows.length ? table(`${title} of the queue`, columns, rows.map(row)) : h("p", ifNone)),
  );
}

const consumerRow = ({ channel_details: channel, ...one }) => [
  stored(one.consumer_tag),
  stored(`${channel.peer_host}:${channel.peer_port}`),
  stored(channel.user),
  one.prefetch_count ? count(one.prefetch_count) : "no limit",
  one.ack_required ? "by the client" : "automatic",
  one.active ? "active" : "waiting",
];

// The routes take no names that are binary.
export const consumersCard = (info) =>
  typeof info.name === "string" &&
  listCard(
    "Consumers",
    consumers.get(info.name, info.consumers > 0, visit),
    ["Tag", "Address", "User", "Prefetch", "Acknowledgement", "State"],
    consumerRow,
    "No AMQP client consumes from this queue. Clients of QUEUE.TAKE are not listed.",
  );

export function sourcesCard(name) {
  if (typeof name !== "string") return null;
  const host = /^@[^/]*\//.exec(name)?.[0] ?? "";
  const row = (one) => [
    nameLink({ exchange: host + one.source }, one.source),
    stored(one.routing_key, 255),
    stored(Object.keys(one.arguments).length ? JSON.stringify(one.arguments) : null),
  ];
  const columns = ["Exchange", "Routing key or pattern", "Arguments"];
  const ifNone = "Only the default exchange routes to this queue.";
  return listCard("Bindings", sources.get(name, visit), columns, row, ifNone);
}
