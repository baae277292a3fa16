// The services and links in the copy of this node, and the instances of one of them.
import { runIn } from "./api.js";
import { h, redraw } from "./dom.js";
import { count, sentence } from "./format.js";
import { badge, button, card, dialog, empty, heading, notice, table } from "./parts.js";

const REFRESH_MS = 2e3;
const SHOWN = 200;
const TONES = { passing: "good", unchecked: "warning", failing: "critical" };

const run = runIn(0);
// It is fetched only while this page is open. With STALE, looking creates no keyspace.
const known = { list: null, chosen: "", found: null, trouble: "", due: 0 };

async function refresh() {
  known.due = Number.POSITIVE_INFINITY;
  const { chosen } = known;
  try {
    known.list = await run("SERVICE.LIST", "COUNT", SHOWN, "STALE");
    const found =
      chosen && (await run("SERVICE.FIND", "NAME", chosen, "ALL", "COUNT", SHOWN, "STALE"));
    if (chosen === known.chosen) known.found = found;
    known.trouble = "";
  } catch (error) {
    known.trouble = error.message;
  }
  known.due = Date.now() + REFRESH_MS;
  redraw();
}

function choose(name) {
  Object.assign(known, { chosen: name, found: null });
  return refresh();
}

const deregister = ({ name, id }) =>
  dialog({
    title: `Deregister ${id}`,
    verb: "Deregister",
    danger: true,
    body: h("p", "It leaves DNS and all watches, until it is registered again."),
    async submit() {
      await run("SERVICE.DEREGISTER", name, id);
      await refresh();
      return `Removed ${id}.`;
    },
  });

const serviceRow = ({ name, link, instances, healthy }) => [
  name,
  link
    ? ""
    : badge(
        healthy === instances ? "good" : healthy ? "warning" : "critical",
        `${count(healthy)} of ${count(instances)}`,
      ),
  link ?? "",
  button("Show", () => choose(name), { label: `Show ${name}` }),
];

const instanceRow = (one) => [
  one.id,
  `${one.address.includes(":") ? `[${one.address}]` : one.address}:${one.port}`,
  [badge(TONES[one.health], one.health), one.reason && ` ${one.reason}`],
  [one.check?.kind, one.ttl_ms && "lease"].filter(Boolean).join(", "),
  Object.entries(one.attributes)
    .map(([name, value]) => `${name}=${value.base64 ?? value}`)
    .join(", "),
  button("Deregister", () => deregister(one), { label: `Deregister ${one.id}` }),
];

function instancesCard({ chosen, found }) {
  const columns = ["ID", "Address", "Health", "Proven by", "Attributes", "Action"];
  return card(
    `Instances of ${chosen}`,
    null,
    found.instances.length
      ? table("Instances", columns, found.instances.map(instanceRow))
      : empty("No instance", "This name leads to none."),
    found.next && h("p", "There are more. Use asterias service find."),
  );
}

export function servicesPage() {
  if (Date.now() >= known.due) refresh();
  const { list, found, trouble } = known;
  return [
    heading("Services", "The names that DNS and searches answer, as this node knows them."),
    trouble && notice("warning", sentence(trouble)),
    list?.stale === 1 && notice("warning", "This node follows no leader, so the list may be old."),
    found && instancesCard(known),
    list &&
      card(
        "Names",
        null,
        list.services.length
          ? table(
              "Services and links",
              ["Name", "Healthy", "Link to", "Action"],
              list.services.map(serviceRow),
            )
          : empty("No service is registered", "Try asterias service register NAME ADDRESS:PORT."),
        list.next && h("p", "There are more. Use asterias service list --under."),
      ),
  ];
}
