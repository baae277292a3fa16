// The store behind the etcd port and its clients, as `asterias etcd status` has them.
import { look } from "./api.js";
import { redraw } from "./dom.js";
import { count, sentence, size } from "./format.js";
import { card, empty, facts, heading, notice, table } from "./parts.js";

const REFRESH_MS = 2e3;

// It is fetched only while this page is open.
const known = { status: null, trouble: "", due: 0 };

async function refresh() {
  known.due = Number.POSITIVE_INFINITY;
  try {
    Object.assign(known, { status: await look("etcd"), trouble: "" });
  } catch (error) {
    known.trouble = error.message;
  }
  known.due = Date.now() + REFRESH_MS;
  redraw();
}

// Revisions have no separators, so that they can be pasted into etcdctl.
const storeCard = (status) =>
  card(
    "Store",
    null,
    facts({
      Revision: String(status.revision),
      "Compacted at": status.compacted ? String(status.compacted) : "never",
      Keys: count(status.keys),
      "Keys and values": size(status.present_bytes),
      History: size(status.history_bytes) + (status.is_sweeping ? ", being freed" : ""),
      Quota: status.bytes_max
        ? `${size(status.counted_bytes)} of ${size(status.bytes_max)}`
        : "none",
      Leases: count(status.leases),
      Watches: count(status.nodes.reduce((sum, node) => sum + node.watches, 0)),
    }),
  );

const clientsCard = ({ nodes }) =>
  card(
    "Clients",
    null,
    table(
      "Clients of the etcd port",
      ["Node", "Connections", "Watches"],
      nodes.map((node) => [`Node ${node.node}`, count(node.connections), count(node.watches)]),
    ),
  );

const unusedCard = () =>
  card("Store", null, empty("No client has used the etcd port", "Open it with --etcd-port 2379."));

export function etcdPage() {
  if (Date.now() >= known.due) refresh();
  const { status, trouble } = known;
  return [
    heading("etcd", "The keys, history, leases and watches behind the etcd port."),
    trouble && notice("warning", sentence(trouble)),
    status && (status.revision ? [storeCard(status), clientsCard(status)] : unusedCard()),
  ];
}
