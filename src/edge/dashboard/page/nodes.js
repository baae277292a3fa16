// The nodes as a map and as a table.
import { order } from "./api.js";
import { h } from "./dom.js";
import { count, micros, millis, plural, rate, size } from "./format.js";
import { actions, badge, button, card, dialog, heading, table } from "./parts.js";
import { sumOf } from "./protocols.js";
import { href } from "./route.js";
import { may } from "./session.js";
import { live } from "./stream.js";
import { diskPercent, memoryText, versionOf } from "./vitals.js";

const RING_MAX = 7; // more nodes are drawn as tiles

const ledBy = (node) =>
  live.sample.keyspaces.filter((k) => k.leader === node.node).map((k) => k.name);

export const pairsOf = (list) => list.flatMap((a, i) => list.slice(i + 1).map((b) => [a, b]));

export const isCut = (a, b) =>
  !!live.dev?.cuts.some((cut) => cut.includes(a.node) && cut.includes(b.node));

const isApart = (a, b) =>
  isCut(a, b) || (a.unreached.includes(b.node) && b.unreached.includes(a.node));

export const brokenLinks = () =>
  pairsOf(live.sample.nodes.filter((node) => node.health === "up")).filter(([a, b]) =>
    isApart(a, b),
  );

// A tone and a word.
function conditionOf(node) {
  if (live.dev?.nodes.some((n) => n.node === node.node && n.process === "frozen"))
    return ["warning", "frozen"];
  if (node.health === "down") return ["critical", "down"];
  if (node.health === "silent") return ["warning", "silent"];
  const others = live.sample.nodes.filter((n) => n.node !== node.node && n.health === "up");
  if (others.length > 0 && others.every((other) => isApart(node, other)))
    return ["warning", "cut off"];
  return node.state === "draining" ? ["warning", "draining"] : ["good", "up"];
}

function roleOf(node) {
  const names = ledBy(node);
  if (names.length === 0)
    return live.sample.keyspaces.some((k) => k.leader && k.nodes.includes(node.node))
      ? "follows"
      : "up";
  const all = names.join(", ");
  return `leads ${all.length > 16 ? plural(names.length, "keyspace") : all}`;
}

function captionOf(node) {
  const [tone, word] = conditionOf(node);
  return tone === "good" ? roleOf(node) : word;
}

function link([a, b]) {
  const ends = { x1: a.x, y1: a.y, x2: b.x, y2: b.y };
  const both = a.health === "up" && b.health === "up";
  if (isApart(a, b)) {
    const d = `M${(a.x + b.x) / 2 - 6} ${(a.y + b.y) / 2 - 6}l12 12m0-12l-12 12`;
    return h("g.link.cut", h("line", ends), h("path", { d }));
  }
  return h(`g.link.${both ? "" : "dead"}`, h("line", ends));
}

function trafficOf(node) {
  const [requests, messages] = [sumOf(node, "requests"), sumOf(node, "messages")];
  return messages > requests ? `${count(messages)} messages/s` : `${count(requests)} requests/s`;
}

function disc(node, radius) {
  const leads = ledBy(node).length > 0;
  const y = node.above ? -radius - 32 : radius + 26;
  const detail = [node.zone, node.health === "up" ? trafficOf(node) : "no answer"];
  return h(
    `g.node.${conditionOf(node)[0]}.${leads ? "leads" : ""}`,
    { transform: `translate(${node.x} ${node.y})` },
    h("circle.halo", { r: radius + 7 }),
    h("circle.disc", { r: radius }),
    h("circle.lamp", { r: 7, cx: radius * 0.72, cy: -radius * 0.72 }),
    h("text.number", { y: 7 }, node.node),
    h("text.role", { y }, captionOf(node)),
    h("text.detail", { y: y + 16 }, detail.filter(Boolean).join(" · ")),
  );
}

function ring(nodes) {
  const few = nodes.length <= 3;
  const placed = nodes.map((node, i) => {
    const angle = 2 * Math.PI * (i / nodes.length - (nodes.length === 2 ? 0.25 : 0));
    const rise = nodes.length === 1 ? 0 : Math.cos(angle);
    return {
      ...node,
      x: (few ? 130 : 160) * Math.sin(angle),
      y: -102 * rise + (nodes.length === 3 ? 25 : 0),
      above: rise > 0.1,
    };
  });
  const label = nodes.map((node) => `Node ${node.node}: ${captionOf(node)}.`).join(" ");
  return h(
    "svg.ring",
    { viewBox: few ? "-200 -160 400 320" : "-230 -175 460 350", role: "img", "aria-label": label },
    pairsOf(placed).map(link),
    placed.map((node) => disc(node, few ? 32 : 22)),
  );
}

function tiles(nodes) {
  const tile = (node) =>
    h(
      `li.${conditionOf(node)[0]}.${ledBy(node).length ? "leads" : ""}`,
      h("b", `Node ${node.node}`),
      h("small", captionOf(node)),
    );
  const placeOf = ({ region, zone }) => (region ? `Region ${region}` : zone && `Zone ${zone}`);
  const places = [...new Set(nodes.map(placeOf))].sort();
  return h(
    "div.stack",
    places.map((place) => [
      !!place && h("h3", place),
      h("ul.tiles", nodes.filter((node) => placeOf(node) === place).map(tile)),
    ]),
  );
}

export function mapCard() {
  const { nodes } = live.sample;
  return card(
    "Map",
    h("a", { href: "#nodes" }, "All nodes"),
    nodes.length > RING_MAX || nodes.some((node) => node.region) ? tiles(nodes) : ring(nodes),
  );
}

export const linkTo = (node, text) => h("a", { href: `${location.protocol}//${node.http}/` }, text);

function drain(node) {
  dialog({
    title: `Drain node ${node}`,
    body: h("p", "The node stays in the cluster, and its replicas move to other nodes."),
    verb: "Drain",
    submit: () => order("node", { op: "drain", node }).then(() => `Node ${node} is draining.`),
  });
}

const drainButton = ({ node, state }) =>
  state === "draining"
    ? button("Cancel drain", () => order("node", { op: "cancel", node }), {
        kind: "small",
        label: `Cancel drain of node ${node}`,
      })
    : button("Drain", () => drain(node), { kind: "small", label: `Drain node ${node}` });

function copiesCard({ nodes, keyspaces }) {
  const names = (tone, list) =>
    list.length > 0
      ? actions(
          list.map((k) =>
            h(`a.badge.${tone}`, { href: href("keyspaces", { name: k.name }) }, k.name),
          ),
        )
      : "–";
  const rows = nodes.map(({ node }) => [
    h("b", `Node ${node}`),
    names(
      "accent",
      keyspaces.filter((k) => k.leader === node),
    ),
    names(
      "note",
      keyspaces.filter((k) => k.leader !== node && k.nodes.includes(node)),
    ),
  ]);
  return card("Replica placement", null, table("Replicas", ["Node", "Leads", "Also holds"], rows));
}

export function nodesPage() {
  const { nodes } = live.sample;
  const measured = (format, field) => (node) => (node.health === "up" ? format(node[field]) : "–");
  const reported = (cell) => (node) => (node.health === "up" && node.version ? cell(node) : "–");
  const columns = {
    Node: (node) => h("b", `Node ${node.node}`),
    State: (node) => badge(...conditionOf(node)),
    ...(nodes.some((node) => node.region) && { Region: (node) => node.region }),
    ...(nodes.some((node) => node.zone) && { Zone: (node) => node.zone }),
    Version: (node) => versionOf(node) || "–",
    "Up for": reported(({ uptime_ms: ms }) => millis(Math.ceil(ms / 1e3) * 1e3)),
    Disk: reported((node) =>
      node.disk_bytes ? `${diskPercent(node)} %, ${size(node.disk_free_bytes)} free` : "–",
    ),
    Memory: reported(memoryText),
    Redis: (node) => h("code", node.redis),
    Dashboard: (node) => (node.http ? linkTo(node, h("code", node.http)) : "–"),
    ...(may("operate") && { Actions: drainButton }),
  };
  const work = {
    Node: columns.Node,
    "Requests/s": reported((node) => count(sumOf(node, "requests"))),
    "Messages/s": reported((node) => count(sumOf(node, "messages"))),
    "Errors/s": reported((node) => rate(sumOf(node, "errors"))),
    "Latency p99": measured(micros, "p99_us"),
    "Sync p99": measured(micros, "sync_p99_us"),
    Gap: measured(millis, "gap_ms"),
    "Cannot reach": (node) => node.unreached.join(", ") || "–",
  };
  const budgeted = (cell) => reported((node) => (node.memory_bytes_max ? cell(node) : "–"));
  const counted = (node) => node.cache_bytes + node.log_memory_bytes + node.client_bytes;
  const memory = {
    Node: columns.Node,
    Cache: budgeted((node) => size(node.cache_bytes)),
    Logs: budgeted((node) => size(node.log_memory_bytes)),
    Clients: budgeted((node) => size(node.client_bytes)),
    "Engines and the rest": budgeted((n) => size(Math.max(n.memory_bytes - counted(n), 0))),
    "Waiting clients": budgeted((node) => count(node.waiting_clients)),
  };
  const tableOf = (label, cells) =>
    table(
      label,
      Object.keys(cells),
      nodes.map((node) => Object.values(cells).map((cell) => cell(node))),
    );
  return [
    heading("Nodes", "Any node accepts any command, and forwards it to the keyspace's leader."),
    card(plural(nodes.length, "node"), null, tableOf("Nodes", columns)),
    card("Traffic", null, tableOf("Traffic of each node", work)),
    card("Memory", null, tableOf("Memory of each node", memory)),
    copiesCard(live.sample),
  ];
}
