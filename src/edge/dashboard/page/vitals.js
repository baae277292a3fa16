// The figures at the top of the overview: disk, memory, versions and the last backup.
import { glance } from "./api.js";
import { h } from "./dom.js";
import { ago, plural, size, time } from "./format.js";
import { Source } from "./source.js";
import { live } from "./stream.js";

const backups = new Source(() => glance("admin/backup"), 15e3);

// An earlier version reports no machine.
export const versionOf = (node) => node.version || (node.health === "up" ? "earlier" : "");
export const memoryText = (node) =>
  `${size(node.memory_bytes)} of ${size(node.memory_bytes_max || node.machine_memory_bytes)}`;
export const diskPercent = (node) =>
  Math.round(100 * (1 - node.disk_free_bytes / node.disk_bytes)) || 0;

const vital = (address, title, figure, detail, tone = "") =>
  h(
    `a.card.vital.${tone}`,
    { href: address },
    h("span", title),
    h("b", figure),
    h("small", detail),
  );

const highest = (nodes, figureOf) => nodes.toSorted((a, b) => figureOf(b) - figureOf(a))[0];

// Nodes on one machine share a disk, so a sum would count it several times.
function disk(nodes) {
  const measured = nodes.filter((one) => one.disk_bytes > 0);
  const node = highest(measured, diskPercent);
  if (!node) return vital("#nodes", "Fullest disk", "–", "No node has measured its disk.");
  const percent = diskPercent(node);
  const detail = `${size(node.disk_free_bytes)} free on node ${node.node}`;
  return vital("#nodes", "Fullest disk", `${percent} %`, detail, percent >= 90 ? "warning" : "");
}

function memory(nodes) {
  const node = highest(nodes, (one) => one.memory_bytes);
  if (!node?.memory_bytes) return vital("#nodes", "Memory", "–", "No node has reported it.");
  const sum = nodes.reduce((bytes, one) => bytes + one.memory_bytes, 0);
  return vital("#nodes", "Memory", size(sum), `${memoryText(node)} on node ${node.node}`);
}

function versions(nodes) {
  const groups = [...Map.groupBy(nodes.filter(versionOf), versionOf)];
  if (groups.length === 0) return vital("#nodes", "Version", "–", "No node has reported it.");
  const counted = groups.map(([version, some]) => `${version} on ${plural(some.length, "node")}`);
  if (groups.length > 1) return vital("#nodes", "Versions", "Mixed", counted.join(", "), "warning");
  return vital("#nodes", "Version", groups[0][0], `on ${plural(groups[0][1].length, "node")}`);
}

function backup() {
  const { value: status, error } = backups.get();
  const shown = (...parts) => vital("#backups", "Last backup", ...parts);
  if (error || !status) return shown("–", error ? "It is not known now." : "Asking…");
  if (!status.scheduled) return shown("None", "No backups are scheduled.");
  const last = highest(
    status.backups.filter(({ good }) => good),
    (one) => one.finished_ms,
  );
  const tone = status.findings.some(({ severity }) => severity === "warning") ? "warning" : "";
  if (!last) return shown("None yet", "No backup has finished.", tone);
  const newest = status.restorable?.to_ms ?? last.finished_ms;
  return shown(ago(last.finished_ms), `Restorable to ${time(newest)}`, tone);
}

export function vitals() {
  const { nodes } = live.sample;
  const up = nodes.filter((node) => node.health === "up");
  return h("div.vitals", disk(up), memory(up), versions(nodes), backup());
}
