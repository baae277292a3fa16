// What `asterias why` finds, and the timeline.
import { h } from "./dom.js";
import { plural, sentence, time } from "./format.js";
import { findingHelp } from "./manual.js";
import { brokenLinks, isCut } from "./nodes.js";
import { badge, card, empty, heading } from "./parts.js";
import { link } from "./route.js";
import { live } from "./stream.js";

const SEVERITIES = ["critical", "warning", "note", "advice"];

// The nodes do not know that `asterias dev` runs them, so they advise a command line.
function buttonFor({ node, keyspace }) {
  const process = !keyspace && live.dev?.nodes.find((n) => n.node === node)?.process;
  const verb = { ended: "Restart", frozen: "Resume" }[process];
  return verb && `Press ${verb} for node ${node} on the overview.`;
}

// The same words about several keyspaces are shown once.
function finding(alike) {
  const [{ code, severity, node, what }] = alike;
  const next = buttonFor(alike[0]) || alike[0].next;
  const names = alike.flatMap((f) => f.keyspaces ?? f.keyspace).filter(Boolean);
  const nodes = [...new Set(alike.flatMap((f) => f.nodes ?? f.node))];
  const about = [
    node && `${nodes.length > 1 ? "Nodes" : "Node"} ${nodes.join(", ")}`,
    names.length > 5 ? plural(names.length, "keyspace") : names.join(", "),
  ].filter(Boolean);
  // The node that has judged a server need not be one of those that run it.
  const subject = code?.startsWith("sql-") ? "PostgreSQL" : about.join(" · ");
  return h(
    "li",
    h("h3", badge(severity, severity), subject),
    h("p", sentence(what)),
    !!next && h("p.next", h("b", "Next step "), next),
    findingHelp(code),
  );
}

// A node cannot tell a broken link from a dead peer. The sample, which has both ends, can.
const ofLink = ([a, b]) => ({
  severity: "warning",
  node: a.node,
  what: `Nodes ${a.node} and ${b.node} are both up, but cannot reach each other`,
  next: isCut(a, b)
    ? `Press Heal ${a.node}–${b.node} on the overview.`
    : "Check the network and the firewall between their peer ports.",
});

export function findingsCard(most) {
  if (!live.findings)
    return card("Why", null, empty("No answer yet", "Waiting for the nodes to answer."));
  // A finding about a whole node is usually the cause of those about its keyspaces.
  const rank = (f) => 2 * SEVERITIES.indexOf(f.severity) + (f.keyspace ? 1 : 0);
  const sorted = [...brokenLinks().map(ofLink), ...live.findings].sort((a, b) => rank(a) - rank(b));
  const all = [...Map.groupBy(sorted, (f) => [f.node, f.what, f.next].join()).values()];
  return card(
    "Why",
    all.length > most && h("a", { href: "#events" }, `All ${plural(all.length, "finding")}`),
    all.length > 0
      ? h("ul.findings", all.slice(0, most).map(finding))
      : empty("Nothing is wrong", "A problem appears here with its reason and the next step."),
    live.survival && h("p", live.survival.summary),
  );
}

const entry = ({ at, severity, text, sql_server: server }) =>
  h(
    `li.${severity}`,
    h("span", sentence(text), server && [": ", link("#sql", server)]),
    h("time", time(at)),
  );

export const timelineCard = (most) =>
  card(
    "Timeline",
    live.timeline.length > most && h("a", { href: "#events" }, "All events"),
    h("ol.timeline", live.timeline.toReversed().slice(0, most).map(entry)),
  );

export const eventsPage = () => [
  heading("Events", "What is wrong now, what to do about it, and what happened before."),
  h("div.columns.top", timelineCard(), findingsCard()),
];
