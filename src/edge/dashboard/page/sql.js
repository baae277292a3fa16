// The PostgreSQL servers, as their copies describe them in the registry of this node.
import { runIn } from "./api.js";
import { h, redraw } from "./dom.js";
import { count, sentence } from "./format.js";
import { badge, card, empty, heading, notice, table } from "./parts.js";

const REFRESH_MS = 2e3;
const DATABASE = "sql-db-"; // begins the ID of its instance

const run = runIn(0);
// It is fetched only while this page is open. With STALE, looking creates no keyspace.
const known = { instances: null, trouble: "", due: 0 };

async function readInstances(after = []) {
  const { instances, next } = await run("SERVICE.FIND", "UNDER", "sql", "STALE", ...after);
  return next ? [...instances, ...(await readInstances(["AFTER", next]))] : instances;
}

async function refresh() {
  known.due = Number.POSITIVE_INFINITY;
  const [answer] = await Promise.allSettled([readInstances()]);
  known.instances = answer.value ?? known.instances;
  known.trouble = answer.reason?.message ?? "";
  known.due = Date.now() + REFRESH_MS;
  redraw();
}

function copyRow(copy, primary) {
  const lag = primary?.[`lag_${copy.node}`];
  const standby = primary?.[`synchronous_${copy.node}`] ? "synchronous" : "standby";
  const role = copy === primary ? "primary" : copy.role === "standby" ? standby : "starting";
  const troubles = Object.keys(copy).filter((name) => name.startsWith("trouble_"));
  return [
    `${copy.node}`,
    badge(copy === primary || lag ? "good" : "warning", role),
    lag ? `${lag} s` : "–",
    troubles.map((name) => copy[name]).join("; "),
  ];
}

function serverCard({ id, attributes }) {
  const name = id.slice(DATABASE.length);
  const below = (part) => known.instances.filter((one) => one.name === `sql/${name}/${part}`);
  const copies = below("copies").map((one) => one.attributes);
  const [primary] = copies
    .filter(({ role }) => role === "primary")
    .sort((a, b) => b.timeline - a.timeline);
  const backupMs = Math.max(0, ...copies.map((copy) => Number(copy.backup_ms) || 0));
  const minutes = Math.max(0, Math.floor((Date.now() - backupMs) / 60e3));
  const backup = backupMs ? `${count(minutes)} min ago` : "not known";
  const databases = below("databases").map((one) => one.id.slice(DATABASE.length));
  const rows = copies.sort((a, b) => a.node - b.node).map((copy) => copyRow(copy, primary));
  return card(
    name,
    null,
    !primary && notice("critical", "The server has no primary, so new connections wait."),
    h("p", `Databases: ${databases.join(", ")}. Last base backup: ${backup}.`),
    h("p", `Replicas: ${copies.length} of ${attributes.copies}.`),
    table(`Replicas of ${name}`, ["Node", "Role", "Lag", "Problem"], rows),
  );
}

export function sqlPage() {
  if (Date.now() >= known.due) refresh();
  const servers = known.instances?.filter(
    ({ id, name }) => name === `sql/${id.slice(DATABASE.length)}/databases`,
  );
  return [
    heading("SQL", "The PostgreSQL servers that this cluster keeps available."),
    h("div", !!known.trouble && notice("warning", sentence(known.trouble))),
    servers?.length === 0 && empty("There is no server", "Try asterias sql create NAME."),
    ...(servers ?? []).map(serverCard),
  ];
}
