// The sessions and feeds of MQTT, as `asterias mqtt list` has them.
import { look, order } from "./api.js";
import { h, redraw } from "./dom.js";
import { count, plural, sentence } from "./format.js";
import { button, card, dialog, empty, heading, notice, table } from "./parts.js";

const REFRESH_MS = 2e3;
const SESSION_COLUMNS = ["Client", "User", "At", "For", "Filters", "Waiting", "Dropped", "Action"];
const FEED_COLUMNS = ["Name", "Filter", "Target", "Waiting", "Moved", "Problem", "Action"];

// It is fetched only while this page is open.
const known = { totals: null, trouble: "", due: 0 };

async function refresh() {
  known.due = Number.POSITIVE_INFINITY;
  try {
    Object.assign(known, await look("mqtt"), { trouble: "" });
  } catch (error) {
    known.trouble = error.message;
  }
  known.due = Date.now() + REFRESH_MS;
  redraw();
}

function deleteButton(name, query) {
  const ask = () =>
    dialog({
      title: `Delete ${name}`,
      verb: "Delete",
      danger: true,
      body: h("p", "Its subscriptions and its waiting messages are deleted, too."),
      async submit() {
        await order("mqtt", query);
        await refresh();
        return `Deleted ${name}.`;
      },
    });
  return button("Delete", ask, { label: `Delete ${name}` });
}

const sessionRow = (one) => [
  one.client,
  one.user,
  one.node ? `node ${one.node}` : "offline",
  `${count(one.age_s)} s`,
  count(one.subscriptions),
  count(one.waiting),
  count(one.dropped),
  deleteButton(one.client, { op: "delete", client: one.client }),
];

const feedRow = (one) => [
  one.name,
  one.filter,
  one.queue ? `queue ${one.queue}` : `topic ${one.topic}`,
  count(one.waiting),
  count(one.moved),
  one.trouble,
  deleteButton(one.name, { op: "unfeed", name: one.name }),
];

const summary = ({ sessions, connected, waiting, retained }) =>
  `${plural(sessions, "session")}, ${count(connected)} connected. ` +
  `${plural(waiting, "message")} waiting, ${count(retained)} retained.`;

export function mqttPage() {
  if (Date.now() >= known.due) refresh();
  const { totals, sessions, feeds, more, trouble } = known;
  return [
    heading("MQTT", "The sessions of devices, and the filters that feed queues and topics."),
    trouble && notice("warning", sentence(trouble)),
    totals &&
      card(
        "Sessions",
        null,
        h("p", summary(totals)),
        sessions.length
          ? table("MQTT sessions", SESSION_COLUMNS, sessions.map(sessionRow))
          : empty("No device has a session", "Start the nodes with --mqtt-port 1883."),
        more && h("p", "More sessions exist. Use asterias mqtt list --prefix."),
      ),
    totals &&
      card(
        "Feeds",
        null,
        feeds.length
          ? table("MQTT feeds", FEED_COLUMNS, feeds.map(feedRow))
          : empty("No filter feeds a queue or a topic", "Try asterias mqtt feed --help."),
      ),
  ];
}
