// The first page: the state of the cluster in one sentence, and everything that explains it.
import { chart } from "./chart.js";
import { h } from "./dom.js";
import { findingsCard, timelineCard } from "./events.js";
import { faultsCard } from "./faults.js";
import { count, micros, millis, plural } from "./format.js";
import { keyspacesCard, lacksLeader } from "./keyspaces.js";
import { mapCard } from "./nodes.js";
import { heading, icon } from "./parts.js";
import { live } from "./stream.js";

const CHARTS = [
  {
    title: "Commands per second",
    series: { commands_per_second: "total", errors_per_second: "timed out" },
    format: count,
    least: 10,
    hint: "Commands on keys, through all nodes.",
  },
  {
    title: "Latency",
    series: { p50_us: "median", p99_us: "p99" },
    format: micros,
    least: 1000,
    hint: "Time from a node to the leader and back, with disks and replication.",
  },
  {
    title: "Gap",
    series: { gap_ms: "longest wait for a read" },
    format: millis,
    least: 20,
    hint: "Each node reads from the keyspace default 20 times a second.",
  },
];

function headline({ nodes, keyspaces }) {
  const away = nodes.filter((node) => node.health !== "up").length;
  const leaderless = keyspaces.filter(lacksLeader).length;
  const worst = ["critical", "warning"].find((s) => live.findings?.some((f) => f.severity === s));
  if (live.connection !== "open") return ["note", "The state is not known"];
  if (away === nodes.length) return ["critical", "No node answers"];
  if (leaderless > 0) return ["critical", `${plural(leaderless, "keyspace")} without a leader`];
  if (away > 0) return ["warning", `Serving, with ${plural(away, "node")} unreachable`];
  if (worst) return [worst, "The cluster needs attention"];
  if (live.findings?.some((f) => f.open)) return ["warning", "Serving, but not secured"];
  const refuses = live.findings?.some((f) => f.code === "limit-refused");
  if (refuses) return ["note", "Serving, but a limit has refused requests"];
  return ["good", "All is well"];
}

export function overviewPage() {
  const { nodes, keyspaces } = live.sample;
  const [tone, text] = headline(live.sample);
  const up = nodes.filter((node) => node.health === "up").length;
  const led = keyspaces.filter((k) => k.leader).length;
  const rings = keyspaces.filter((k) => k.mode === "ap").length;
  return [
    heading(
      h(`span.headline.${tone}`, { role: "status" }, icon(tone), text),
      `${up} of ${plural(nodes.length, "node")} up · ${led} of ${plural(keyspaces.length - rings, "keyspace")} with a leader${rings ? ` · ${rings} in the mode ap` : ""}`,
    ),
    h("div.columns", mapCard(), live.dev ? faultsCard() : keyspacesCard()),
    h("div.charts", CHARTS.map(chart)),
    h("div.columns", timelineCard(6), findingsCard(1)),
  ];
}
