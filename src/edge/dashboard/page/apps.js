// The applications with what each one uses, and the orders of `asterias app`.
import { look, order } from "./api.js";
import { h } from "./dom.js";
import { count, exactSize, parseSize, plural, sentence, size } from "./format.js";
import { pageButtons } from "./pager.js";
import {
  actions,
  badge,
  button,
  card,
  checkbox,
  dialog,
  empty,
  field,
  heading,
  input,
  revealSecret,
  table,
  trouble,
} from "./parts.js";
import { href, link, textParam } from "./route.js";
import { may } from "./session.js";
import { Source } from "./source.js";

const COLUMNS = ["Name", "Size", "Keys", "Queues", "Topics", "Files", "Clients", "Actions"];
const QUOTA_HINT = "For example 10 GiB, for keys, messages and files together. Empty for none.";

const apps = new Source((after) => look("app", { after }), 5e3);
const lastRestore = new Source(() => look("app", { op: "restore-status" }));

async function issue(query) {
  const { name, variables } = await order("app", { ...query, reached: location.hostname });
  const lines = Object.entries(variables).map((pair) => `${pair.join("=")}\n`);
  revealSecret(`Variables of ${name}`, lines.join(""));
}

const create = () =>
  dialog({
    title: "Create an application",
    verb: "Create",
    body: [
      h(
        "p",
        "It gets a login, 16 Redis databases, a virtual host, a bucket and a prefix for topics.",
      ),
      field("Name", input("name", { required: true, placeholder: "shop" })),
      field("Quota", input("quota"), QUOTA_HINT),
      h("p.soft", "To add a PostgreSQL database, use asterias app create NAME --sql instead."),
    ],
    async submit(form) {
      const name = form.name.trim();
      await issue({ op: "create", name, quota: parseSize(form.quota) });
      apps.refresh();
      return `Created ${name}.`;
    },
  });

const setQuota = ({ name, quota }) =>
  dialog({
    title: `Quota of ${name}`,
    verb: "Save",
    body: field("Quota", input("quota", { value: exactSize(quota) }), QUOTA_HINT),
    async submit(form) {
      await order("app", { op: "set", name, quota: parseSize(form.quota) });
      await apps.refresh();
      return `Saved the quota of ${name}.`;
    },
  });

const renew = ({ name, sql }) =>
  dialog({
    title: `New secrets for ${name}`,
    verb: "Issue",
    body: [
      h("p", "It gets a new password and a new access key."),
      checkbox("overlap", "Let the old ones work until I retire them", true),
      sql && h("p.soft", "The password of its PostgreSQL database stays."),
    ],
    async submit({ overlap }) {
      await issue({ op: "password", name, overlap: overlap ? 1 : 0 });
      apps.refresh();
      return `Issued new secrets for ${name}.`;
    },
  });

const retire = ({ name }) =>
  dialog({
    title: `Retire the old secrets of ${name}`,
    verb: "Retire",
    danger: true,
    body: h("p", "Afterwards, only its newest password and access key can log in."),
    async submit() {
      await order("app", { op: "retire", name });
      await apps.refresh();
      return `Retired the old secrets of ${name}.`;
    },
  });

const remove = ({ name }) =>
  dialog({
    title: `Delete ${name}`,
    verb: "Delete",
    danger: true,
    body: [
      h("p", "Its login, keys, queues, topics and files are deleted. This cannot be undone."),
      field("Type its name to confirm", input("typed")),
    ],
    async submit({ typed }) {
      if (typed.trim() !== name) throw new Error(`Type ${name} to delete it.`);
      // Each request deletes a part.
      for (let reply = {}; !reply.done; ) {
        reply = await order("app", { op: "delete", name });
        await apps.refresh();
        if (!reply.done && reply.obstacle)
          throw new Error(`The deletion has not finished: ${reply.obstacle}. Press Delete again.`);
      }
      return `Deleted ${name}.`;
    },
  });

const restore = ({ name }) =>
  dialog({
    title: `Restore ${name}`,
    verb: "Restore",
    danger: true,
    body: [
      h("p", "It goes back to a moment of the scheduled backups. The others keep serving."),
      field(
        "Moment",
        input("to", { required: true }),
        "For example 10min ago, or 2026-03-01 09:12:40 in UTC.",
      ),
      field(
        "Into the application",
        input("as", { required: true }),
        `A new name makes a paused copy. The name ${name} replaces its present data.`,
      ),
      field(
        "Passphrase of the backups",
        input("passphrase", { type: "password", autocomplete: "new-password" }),
        "Empty if they are not encrypted.",
      ),
    ],
    async submit({ to, as, passphrase }) {
      await order("app", { op: "restore", name, to, as: as.trim(), replace: 1 }, { passphrase });
      await lastRestore.refresh();
      return `The restore of ${name} has begun.`;
    },
  });

const resume = ({ name }) =>
  dialog({
    title: `Resume ${name}`,
    verb: "Resume",
    body: h("p", "It can then log in. If its restore was interrupted, repeat the restore instead."),
    async submit() {
      await order("app", { op: "set", name, paused: 0 });
      await apps.refresh();
      return `Resumed ${name}.`;
    },
  });

function restoreCard() {
  const { name, state, output } = lastRestore.get().value ?? {};
  return (
    !!name &&
    card(
      `Restore of ${name}`,
      badge(state === "failed" ? "critical" : "note", state),
      h("p.stored", output || "It continues if you leave this page."),
    )
  );
}

function appRow(app) {
  const { name } = app;
  const db = may("operate") && app.database; // the application itself sees its database as 0
  const used = (number, noun, bytes) => `${plural(number, noun)}, ${size(bytes)}`;
  const act = (text, work) =>
    button(text, () => work(app), { kind: "small", label: `${text} ${name}` });
  const figures = [
    [
      app.quota ? `${size(app.bytes)} of ${size(app.quota)}` : size(app.bytes),
      app.full && [" ", badge("warning", "full")],
    ],
    link(href("data", { db }), used(app.keys, "key", app.key_bytes)),
    link(href("queues", { prefix: `@${name}/` }), used(app.queues, "queue", app.queue_bytes)),
    link(href("topics", { prefix: `${name}.` }), used(app.topics, "topic", app.topic_bytes)),
    link(href("files", { prefix: `${name}/` }), used(app.files, "file", app.file_bytes)),
  ];
  return [
    [
      may("list_users") ? link(href("users", { name }), h("b", name)) : h("b", name),
      !app.enabled && [" ", badge("note", "off")],
    ],
    ...(app.error ? [h("span.stored", sentence(app.error)), "–", "–", "–", "–"] : figures),
    link(href("clients", { user: name }), count(app.connections)),
    actions(
      may("edit_users") && [
        act("Quota", setQuota),
        act("Secrets", renew),
        app.passwords > 1 && act("Retire", retire),
        !app.enabled && act("Resume", resume),
        act("Restore", restore),
        act("Delete", remove),
      ],
    ),
  ];
}

export function appsPage() {
  const { value, error } = apps.get(textParam("after"));
  const all = value?.applications;
  return [
    heading(
      "Applications",
      "Each application has a login and data of its own, apart from the others.",
      may("edit_users") && button("Create application", create, { kind: "primary" }),
    ),
    trouble(error),
    all?.length > 0 && may("edit_users") && restoreCard(),
    all?.length > 0 &&
      card(
        "In use",
        pageButtons("applications", value.next),
        table("Applications", COLUMNS, all.map(appRow)),
      ),
    all?.length === 0 && empty("There is no application", "Try asterias app create shop."),
  ];
}
