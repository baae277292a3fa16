// The buttons of `asterias dev`, beside what the clients of its checker meet.
import { orderDev } from "./api.js";
import { h } from "./dom.js";
import { count, millis, plural } from "./format.js";
import { isCut, pairsOf } from "./nodes.js";
import { actions, button, card, dialog, facts, field, input, notice, select } from "./parts.js";
import { live } from "./stream.js";

const SLOTS = 80;
// A larger cluster has too many links for a button each, so only its cut links get one.
const LINKED_NODES_MAX = 7;

// One mark for each quarter of a second: "+" if a write was acknowledged, else "-".
function strip(marks) {
  const all = [...marks.padStart(SLOTS)];
  const bars = (tone, mark, from) =>
    h(`path.${tone}`, {
      d: all.map((m, i) => (m === mark ? `M${i * 4} ${from}h3V20h-3z` : "")).join(""),
    });
  const label = { "+": "Writes succeed", "-": "Writes fail or wait" }[marks.at(-1)] ?? "No writes";
  return h(
    "svg.strip",
    {
      viewBox: `0 0 ${SLOTS * 4} 20`,
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": label,
    },
    bars("idle", " ", 0),
    bars("good", "+", 0),
    bars("critical", "-", 11),
  );
}

function nodeRow({ node, process, availability }) {
  const act = (text, off) =>
    button(text, () => orderDev({ op: text.toLowerCase(), node }), {
      kind: "small",
      label: `${text} node ${node}`,
      off,
    });
  return h(
    "li",
    h("b", `Node ${node}`),
    strip(availability),
    actions(
      act("Kill", process === "ended"),
      act("Stop", process !== "running"),
      process === "frozen" ? act("Resume") : act("Freeze", process !== "running"),
      act("Restart"),
    ),
  );
}

export function linkButton([a, b]) {
  const [text, kind] = isCut(a, b) ? ["Heal", "small.primary"] : ["Cut", "small"];
  return button(
    `${text} ${a.node}–${b.node}`,
    () => orderDev({ op: text.toLowerCase(), node: a.node, other: b.node }),
    { kind },
  );
}

const FAULTS = [
  ["cut", "Cut links"],
  ["delay", "Delay links"],
  ["throttle", "Throttle links"],
  ["freeze", "Freeze"],
  ["kill", "Kill"],
  ["clock", "Shift the clock"],
  ["slow-disk", "Slow the disk"],
  ["fill-disk", "Fill the disk"],
];

const regionsOf = (nodes) => [...new Set(nodes.map(({ region }) => region).filter(Boolean))];

function addFault() {
  const { nodes } = live.dev;
  const subjects = [
    ...nodes.map(({ node }) => [node, `Node ${node}`]),
    ...regionsOf(nodes).map((region) => [region, `Region ${region}`]),
  ];
  dialog({
    title: "Add a fault",
    verb: "Inject",
    danger: true,
    body: [
      field("Fault", select("op", FAULTS, "delay")),
      field("Nodes", select("node", [...subjects, ["all", "All nodes"]])),
      field("Links to", select("other", [["", "All other nodes"], ...subjects]), "Only for links."),
      field(
        "Amount",
        input("value"),
        "Such as 100ms for a delay or a slow disk, 1MiB for a throttle, or -90s for a clock.",
      ),
    ],
    submit: async ({ other, ...order }) =>
      (await orderDev(other ? { ...order, other } : order)).done,
  });
}

// The same fault of several nodes or links takes one line.
function inForce(faults) {
  const places = new Map();
  for (const { fault, value, node, other } of faults) {
    const name = `${fault}${value ? ` ${value}` : ""}: ${other ? "link" : "node"}`;
    places.set(name, [...(places.get(name) ?? []), other ? `${node}–${other}` : node]);
  }
  return [...places].map(([name, all]) =>
    h("div", `${name}${all.length > 1 ? "s" : ""} ${all.join(", ")}`),
  );
}

function verdict({ state, verified, lost, wrong, current }) {
  if (state === "idle") {
    return notice(
      "note",
      "The checker starts with the first fault",
      "It writes through every node and reads everything back.",
    );
  }
  if (lost > 0 || wrong > 0) {
    return notice(
      "critical",
      lost > 0
        ? `${plural(lost, "acknowledged write")} lost`
        : `${plural(wrong, "write")} repeated, out of order, or stored although refused`,
      "This is a bug in Asterias, unless you changed or flushed the keys asterias-checker-*.",
    );
  }
  if (verified === 0 || !current) {
    return notice(
      "warning",
      "No verdict yet",
      "The checker waits until it can read the writes back.",
    );
  }
  return notice(
    "good",
    "No acknowledged write was lost",
    `The checker read ${plural(verified, "write")} back: each is there once, in order.`,
  );
}

export function faultsCard() {
  const { nodes, checker, faults } = live.dev;
  const leader = live.sample.keyspaces.find((k) => k.name === "default")?.leader;
  const killable = nodes.some(({ node, process }) => node === leader && process !== "ended");
  const links = pairsOf(nodes).filter((pair) => nodes.length <= LINKED_NODES_MAX || isCut(...pair));
  const running = checker.state === "running";
  return card(
    "Break it",
    actions(
      button(
        running ? "Stop checker" : "Start checker",
        () => orderDev({ op: running ? "finish" : "check" }),
        { off: checker.state === "finishing" },
      ),
      button("Kill the leader", () => orderDev({ op: "kill", node: leader }), {
        kind: "danger",
        off: !killable,
      }),
    ),
    h(
      "ul.faults",
      nodes.map(nodeRow),
      links.length > 0 && h("li.links", h("b", "Links"), actions(links.map(linkButton))),
      h(
        "li.links",
        h("b", "Faults"),
        actions(
          button("Add a fault", addFault, { kind: "small" }),
          button("Heal all", () => orderDev({ op: "heal" }), {
            kind: "small",
            off: faults.length === 0,
          }),
        ),
      ),
      faults.length > 0 && h("li.links", h("b", "Active"), h("div", inForce(faults))),
    ),
    h("small", "The bars show whether writes through each node succeeded in the last 20 seconds."),
    facts({
      "Longest gap since last action": checker.state === "idle" ? "–" : millis(checker.gap_ms),
      Acknowledged: count(checker.acknowledged),
      Refused: count(checker.refused),
      Unknown: count(checker.unknown),
      Lost: count(checker.lost),
    }),
    verdict(checker),
  );
}
