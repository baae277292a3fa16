// The first page: the state of the cluster in one sentence, and everything that explains it.
import { chart } from "./chart.js";
import { h } from "./dom.js";
import { findingsCard, timelineCard } from "./events.js";
import { faultsCard } from "./faults.js";
import { count, micros, millis, plural, rate } from "./format.js";
import { keyspacesCard, lacksLeader } from "./keyspaces.js";
import { mapCard } from "./nodes.js";
import { heading, icon } from "./parts.js";
import { protocolsCard, sumOf } from "./protocols.js";
import { live } from "./stream.js";
import { vitals } from "./vitals.js";

const CHARTS = [
  {
    title: "Traffic per second",
    series: { requests: (p) => sumOf(p, "requests"), messages: (p) => sumOf(p, "messages") },
    format: count,
    least: 10,
    hint: "Requests, and messages or records, on all ports of all nodes.",
  },
  {
    title: "Errors per second",
    series: { "on all ports": (p) => sumOf(p, "errors"), "timed out": (p) => p.errors_per_second },
    format: rate,
    least: 1,
    hint: "The errors of all protocols, and the commands that found no leader in time.",
  },
  {
    title: "Latency",
    series: { median: (p) => p.p50_us, p99: (p) => p.p99_us },
    format: micros,
    least: 1000,
    hint: "Time of a command on keys to its leader and back, with disks and replication.",
  },
  {
    title: "Gap",
    series: { "longest wait for a read": (p) => p.gap_ms },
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
  if (!live.survival?.known) return ["note", "Serving; the safety of the data is not known yet"];
  if (!live.survival.as_promised) return ["warning", "The data is less safe than it should be"];
  if (live.findings.some((f) => f.code === "survey-failed"))
    return ["note", "Serving, but not everything could be checked"];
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
    vitals(),
    h("div.columns", mapCard(), live.dev ? faultsCard() : protocolsCard()),
    h("div.charts", CHARTS.map(chart)),
    h("div.columns", timelineCard(6), findingsCard(1)),
    live.dev ? protocolsCard() : keyspacesCard(),
  ];
}
