// The topics with their rates, and one of them with its partitions, groups and records.
import { look, runIn } from "./api.js";
import { shown } from "./bytes.js";
import { h, redraw } from "./dom.js";
import { count, millis, parseSeconds, plural, sentence, size } from "./format.js";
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
  select,
  table,
} from "./parts.js";

const REFRESH_MS = 2e3;
const ROWS = 25; // of topics, groups and records
const PARTITIONS_SHOWN = 64;
const PREVIEW = 500;
const STATES = {
  Empty: "no members",
  Stable: "stable",
  PreparingRebalance: "rebalancing",
  CompletingRebalance: "rebalancing",
  Assigning: "rebalancing",
  Reconciling: "rebalancing",
};

const run = runIn(0);
// It is fetched only while this page is open. `name` is that of the chosen topic.
const known = { prefix: "", topics: null, name: "", info: null, groups: [], page: null };
let [trouble, due, round, isInUse] = ["", 0, 0, false];
let pager = new Pager("TOPIC.LIST", ROWS, "");
let groupPager = null;
let counters = new Map();

// The first command would create the keyspace, so the page waits until a client has done that.
async function readTopics() {
  isInUse ||= (await look("keyspace")).keyspaces.some(({ name }) => name === "@topics");
  return isInUse ? pager.read() : [];
}

// A rate needs the counter of the refresh before.
function measure() {
  const [before, at] = [counters, performance.now()];
  const now = [
    ...(known.topics ?? []).map((one) => [one.name, one.appended]),
    ...(known.info?.logs ?? []).map((one) => [`${known.name} ${one.partition}`, one.end]),
  ];
  const next = (old, value) => {
    if (old && at - old.at < REFRESH_MS / 2) return old;
    return { value, at, rate: old && (Math.max(0, value - old.value) * 1e3) / (at - old.at) };
  };
  counters = new Map(now.map(([name, value]) => [name, next(before.get(name), value)]));
}

// The answers of a refresh are dropped if another one has begun meanwhile.
async function refresh() {
  const own = ++round;
  due = Number.POSITIVE_INFINITY;
  const ofChosen = known.name ? [run("TOPIC.INFO", known.name), groupPager.read()] : [];
  const answers = await Promise.allSettled([readTopics(), ...ofChosen]);
  if (own !== round) return;
  const [topics, info, groups] = answers;
  known.topics = topics.value ?? known.topics;
  known.info = info?.value ?? known.info;
  known.groups = groups?.value ?? known.groups;
  if (info?.reason?.code === "NOTFOUND") Object.assign(known, { name: "", info: null });
  trouble = answers.find(({ reason }) => reason)?.reason.message ?? "";
  if (!trouble) measure();
  due = Date.now() + REFRESH_MS;
  redraw();
}

function search(prefix) {
  Object.assign(known, { prefix, topics: null });
  pager = new Pager("TOPIC.LIST", ROWS, prefix);
  return refresh();
}

async function readRecords(from, partition = "") {
  const { name } = known;
  const only = partition === "" ? [] : ["PARTITION", partition];
  const page = await run("TOPIC.READ", name, "FROM", from, "COUNT", ROWS, ...only);
  if (name === known.name) known.page = { ...page, partition };
  redraw();
}

async function choose({ name, partitions }) {
  Object.assign(known, { name, info: null, groups: [], page: null });
  groupPager = name && new Pager(["TOPIC.GROUPS", name], ROWS);
  await Promise.all([refresh(), name && readRecords(-Math.max(1, Math.floor(ROWS / partitions)))]);
  scrollTo(0, 0);
}

const reset = (topic, group) =>
  dialog({
    title: `Reset the offsets of ${shown(group)}`,
    verb: "Reset",
    danger: true,
    body: [
      h("p", `The group then reads records of ${topic} again, or skips them.`),
      field(
        "Resume at",
        select("to", [
          ["earliest", "the earliest record"],
          ["latest", "the end"],
          ["time", "some time ago"],
        ]),
      ),
      field("Time ago", input("ago", { placeholder: "15 min" }), "Only for “some time ago”."),
    ],
    async submit({ to, ago }) {
      const since = () => `@${Math.max(0, Date.now() - parseSeconds(ago) * 1e3)}`;
      await run("TOPIC.RESET", topic, group, to === "time" ? since() : to);
      await refresh();
      return `Reset the offsets of ${shown(group)}.`;
    },
  });

const stored = (value, most) => (value === null ? "–" : h("code.stored", shown(value, most)));
const limit = (value, format) => (value === "-1" ? "no limit" : format(Number(value)));
const timeOf = (ms) => (ms >= 0 && ms < 8.64e15 ? new Date(ms).toISOString() : "–");

function perSecond(name) {
  const rate = counters.get(name)?.rate;
  return rate === undefined ? "–" : rate < 10 ? rate.toFixed(1) : count(rate);
}

const topicRow = (one) => [
  stored(one.name),
  count(one.partitions),
  count(one.records),
  size(one.bytes),
  perSecond(one.name),
  actions(button("Show", () => choose(one), { kind: "small", label: `Show ${one.name}` })),
];

function partitionsCard({ name, settings, logs, keyspace }) {
  const deletes = settings["cleanup.policy"].includes("delete");
  const row = (one) => [
    String(one.partition),
    one.leader === null ? "–" : `node ${one.leader}`,
    count(one.first),
    count(one.end),
    size(one.bytes),
    perSecond(`${name} ${one.partition}`),
  ];
  const others = logs.length - PARTITIONS_SHOWN;
  return card(
    `Partitions of ${name}`,
    actions(button("Close", () => choose({ name: "" }))),
    facts({
      Cleanup: settings["cleanup.policy"],
      Retention: deletes ? limit(settings["retention.ms"], millis) : "no limit",
      "Size of a partition": deletes ? limit(settings["retention.bytes"], size) : "no limit",
      "Captures the changes of": keyspace ?? "no keyspace",
    }),
    table(
      "List of partitions",
      ["Partition", "Leader", "First", "End", "Size", "In/s"],
      logs.slice(0, PARTITIONS_SHOWN).map(row),
    ),
    others > 0 && h("p", `asterias topic describe shows ${plural(others, "more partition")}.`),
  );
}

function groupsCard({ name, groups }) {
  const row = (one) => [
    stored(one.name),
    STATES[one.state],
    count(one.members),
    [count(one.lag), one.missed > 0 && [" ", badge("warning", `${count(one.missed)} missed`)]],
    actions(
      button("Reset", () => reset(name, one.name), {
        kind: "small",
        label: `Reset ${shown(one.name)}`,
      }),
    ),
  ];
  return card(
    `Groups of ${name}`,
    groupPager.buttons("groups", refresh),
    groups.length
      ? table("List of groups", ["Group", "State", "Members", "Lag", "Actions"], groups.map(row))
      : empty("No group reads this topic", "A group appears when it has committed an offset."),
  );
}

function recordsCard({ name, page }) {
  const columns = ["Partition", "Offset", "Time", "Key", "Headers", "Value"];
  const row = (one) => [
    String(one.partition),
    String(one.offset),
    timeOf(one.time_ms),
    stored(one.key, PREVIEW),
    one.headers.slice(0, ROWS).map(([key, value]) => h("div", stored(key, 80), stored(value, 80))),
    stored(one.value, PREVIEW),
  ];
  const onsubmit = attempt((event) => {
    const form = new FormData(event.target);
    return readRecords(form.get("from").trim() || "earliest", form.get("partition").trim());
  });
  const next = () => readRecords(page.cursor, page.partition);
  return card(
    `Records of ${name}`,
    actions(button("Next", next, { label: "Next records", off: !page })),
    h(
      "form.search",
      { onsubmit },
      field("From", input("from", { placeholder: "earliest, an offset, or -10" })),
      field("Partition", input("partition", { placeholder: "all" })),
      h("button", "Read"),
    ),
    page?.records.length > 0 && table("List of records", columns, page.records.map(row)),
    page?.records.length === 0 && empty("No records", "Press Next to check for new records."),
  );
}

function topicsCard({ topics, prefix }) {
  const columns = ["Name", "Partitions", "Records", "Size", "In/s", "Actions"];
  const onsubmit = attempt((event) => search(new FormData(event.target).get("prefix")));
  return card(
    "Topics",
    pager.buttons("topics", refresh),
    h(
      "form.search",
      { role: "search", onsubmit },
      field("Names begin with", input("prefix", { value: prefix, placeholder: "orders" })),
      h("button", "Search"),
    ),
    topics?.length > 0 && table("List of topics", columns, topics.map(topicRow)),
    topics?.length === 0 && empty("No topic is found", "Try asterias topic create orders."),
  );
}

export function topicsPage() {
  if (Date.now() >= due) refresh();
  const { info } = known;
  // Each part keeps its place, so that a half-typed search survives the coming of another part.
  return [
    heading("Topics", "Logs of records, and how far their consumer groups have read."),
    h("div", !!trouble && notice("warning", sentence(trouble))),
    h("div", info && partitionsCard(info)),
    h("div", info && groupsCard(known)),
    h("div", info && recordsCard(known)),
    topicsCard(known),
  ];
}
