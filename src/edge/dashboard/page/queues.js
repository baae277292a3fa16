// The queues with their figures, a page at a time, and the next messages of one of them.
import { look, runIn } from "./api.js";
import { bindingsCard, refreshBindings, resetBindings } from "./bindings.js";
import { identity, shown } from "./bytes.js";
import { h, redraw } from "./dom.js";
import { count, millis, plural, sentence, size } from "./format.js";
import { Pager } from "./pager.js";
import {
  actions,
  attempt,
  badge,
  button,
  card,
  dialog,
  empty,
  facts,
  field,
  heading,
  input,
  notice,
  table,
} from "./parts.js";

const REFRESH_MS = 2e3;
const PEEKED = 10;
const PREVIEW = 500;
const RETRIED_AT_ONCE = 1000;

const run = runIn(0);
// It is fetched only while this page is open.
const known = { prefix: "", queues: null, at: 0, chosen: null, trouble: "", due: 0, round: 0 };
let pager = new Pager("QUEUE.LIST", 25, "");
let isInUse = false;

// The first command would create the keyspace, so the page waits until a client has done that.
async function readQueues() {
  isInUse ||= (await look("keyspace")).keyspaces.some(({ name }) => name === "@queues");
  return isInUse ? (await Promise.all([pager.read(), refreshBindings()]))[0] : [];
}

// A rate needs the counter of the refresh before.
function withRates(queues, at) {
  const before = new Map(known.queues?.map((one) => [identity(one.name), one]));
  return queues.map((one) => {
    const old = before.get(identity(one.name));
    if (old && at - known.at < REFRESH_MS / 2) return { ...one, rates: old.rates };
    const rate = (name) => (Math.max(0, one[name] - old[name]) * 1e3) / (at - known.at);
    return { ...one, rates: old && { put: rate("put"), acked: rate("acked") } };
  });
}

// The answers of a refresh are dropped if another one has begun meanwhile.
async function refresh() {
  const round = ++known.round;
  known.due = Number.POSITIVE_INFINITY;
  let news = { trouble: "" };
  try {
    const queues = await readQueues();
    const at = performance.now();
    news = { queues: withRates(queues, at), at, trouble: "" };
  } catch (error) {
    news.trouble = error.message;
  }
  if (round !== known.round) return;
  Object.assign(known, news, { due: Date.now() + REFRESH_MS });
  redraw();
}

function search(prefix) {
  Object.assign(known, { prefix, queues: null });
  pager = new Pager("QUEUE.LIST", 25, prefix);
  resetBindings(prefix);
  return refresh();
}

async function choose(name) {
  const [info, messages] = await Promise.all([
    run("QUEUE.INFO", name),
    run("QUEUE.PEEK", name, "COUNT", PEEKED),
  ]);
  known.chosen = { info, messages };
  redraw();
  scrollTo(0, 0);
}

// It sends no more than waited at first, so it ends even if they keep coming back.
const retry = ({ name, ready }) =>
  dialog({
    title: `Retry the dead letters in ${shown(name)}`,
    verb: "Retry",
    body: h("p", `Up to ${plural(ready, "message")} go back to the queues that they came from.`),
    async submit() {
      let sent = 0;
      for (let last = 1; last > 0 && sent < ready; sent += last)
        last = await run("QUEUE.RETRY", name, "COUNT", Math.min(RETRIED_AT_ONCE, ready - sent));
      if (identity(known.chosen?.info.name) === identity(name)) await choose(name);
      await refresh();
      return `Sent ${plural(sent, "message")} back.`;
    },
  });

const stored = (value, most) => h("code.stored", shown(value, most));
const perSecond = (rate) => (rate === undefined ? "–" : rate < 10 ? rate.toFixed(1) : count(rate));
const limit = (value, format) => (value === null ? "none" : format(Number(value)));

function queueRow(one) {
  const name = shown(one.name);
  return [
    [stored(one.name), one.full === 1 && [" ", badge("warning", "full")]],
    count(one.ready),
    count(one.delayed),
    count(one.unacked),
    perSecond(one.rates?.put),
    perSecond(one.rates?.acked),
    one.ready ? millis(one.oldest_ms) : "–",
    count(one.consumers),
    actions(
      button("Show", () => choose(one.name), { kind: "small", label: `Show ${name}` }),
      one.has_dead_letters === 1 &&
        button("Retry", () => retry(one), { kind: "small", label: `Retry ${name}` }),
    ),
  ];
}

const messageRow = (one) => [
  String(one.id),
  millis(one.age_ms),
  count(one.deliveries),
  stored(one.routing_key),
  one.history.map((at) => h("div", `${at.reason} in ${shown(at.queue)} (${count(at.count)})`)),
  stored(one.properties, PREVIEW),
  stored(one.body, PREVIEW),
];

function messagesCard({ info, messages }) {
  const columns = ["ID", "Age", "Deliveries", "Routing key", "History", "Properties", "Body"];
  const close = () => {
    known.chosen = null;
    redraw();
  };
  return card(
    `Messages in ${shown(info.name)}`,
    actions(
      button("Refresh", () => choose(info.name)),
      button("Close", close),
    ),
    facts({
      Waiting: `${count(info.ready + info.delayed)} (${size(info.bytes)})`,
      "Maximum length": limit(info.max_length, count),
      "Maximum size": limit(info.max_bytes, size),
      "Maximum age": limit(info.max_age_ms, millis),
      "Maximum attempts": limit(info.attempts, count),
      "Dead letters go to": shown(info.dead_letter_queue ?? info.dead_letter_exchange ?? "nowhere"),
    }),
    messages.length
      ? table("Next messages", columns, messages.map(messageRow))
      : empty("No message is waiting", "Messages that a client has taken are not shown."),
  );
}

function queuesCard({ queues, prefix }) {
  const columns = ["Name", "Ready", "Delayed", "Unacked", "In/s", "Acks/s", "Oldest", "Consumers"];
  const onsubmit = attempt((event) => search(new FormData(event.target).get("prefix")));
  return card(
    "Queues",
    pager.buttons("queues", refresh),
    h(
      "form.search",
      { role: "search", onsubmit },
      field("Names begin with", input("prefix", { value: prefix, placeholder: "jobs, or @shop/" })),
      h("button", "Search"),
    ),
    queues?.length > 0 && table("List of queues", [...columns, "Actions"], queues.map(queueRow)),
    queues?.length === 0 && empty("No queue is found", "Try asterias queue put jobs hello."),
  );
}

export function queuesPage() {
  if (Date.now() >= known.due) refresh();
  // Each part keeps its place, so that a half-typed search survives the coming of another part.
  return [
    heading("Queues", "Messages that wait, and the exchanges that route them."),
    h("div", !!known.trouble && notice("warning", sentence(known.trouble))),
    h("div", known.chosen && messagesCard(known.chosen)),
    queuesCard(known),
    bindingsCard(refresh),
  ];
}
