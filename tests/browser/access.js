// Users, and pages of other origins. All names lead to this test's own servers on loopback.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import {
  audit,
  card,
  claim,
  confirm,
  dialog,
  fill,
  openSignedOut,
  page,
  places,
  press,
  redis,
  see,
} from "./harness.js";

const WRITE = JSON.stringify(["SET", "secret", "changed"]);

// Runs in the page. Returns the status of each request, or 0 if the page may not read the answer.
function tryAll([base, body]) {
  const headers = { "Content-Type": "application/json" };
  const requests = [
    ["v1/kv/secret", {}],
    ["v1/events", {}],
    ...["v1/command", "v1/admin/keyspace?op=create&name=foreign", "v1/dev?op=kill&node=1"].flatMap(
      (path) => [
        [path, { method: "POST", body, headers }],
        [path, { method: "POST", body, mode: "no-cors" }],
      ],
    ),
  ];
  return Promise.all(
    requests.map(([path, how]) =>
      fetch(base + path, how).then(
        (answer) => answer.status,
        () => 0,
      ),
    ),
  );
}

async function expectUntouched() {
  assert.equal(await redis("GET", "secret"), "kept");
  assert.equal((await fetch(`${places.nodes[0]}v1/keyspace?name=foreign`)).status, 404);
}

await claim(
  "a page of another origin can neither read, write nor frame the dashboard",
  async () => {
    await redis("SET", "secret", "kept");
    const targets = [places.dev, places.nodes[0]];
    const server = createServer((_, response) => {
      response.setHeader("Content-Type", "text/html");
      response.end(targets.map((url) => `<iframe src="${url}"></iframe>`).join(""));
    });
    await once(server.listen(0, "127.0.0.1").unref(), "listening");
    await page.goto(`http://127.0.0.1:${server.address().port}/`);
    assert.deepEqual(
      page
        .mainFrame()
        .childFrames()
        .map((frame) => targets.includes(frame.url())),
      [false, false],
    );
    for (const base of targets)
      assert.deepEqual(new Set(await page.evaluate(tryAll, [base, WRITE])), new Set([0]));
    await expectUntouched();
  },
  /CORS|Failed to load|frame-ancestors/,
);

await claim(
  "a page whose name now leads to a node can neither read nor write",
  async () => {
    await redis("SET", "secret", "kept");
    for (const place of [places.dev, places.nodes[0]]) {
      // The refusal stands in for the foreign page: it has the same origin.
      assert.equal((await page.goto(place.replace("127.0.0.1", "other.test"))).status(), 403);
      const statuses = await page.evaluate(tryAll, ["/", WRITE]);
      // Only dev has /v1/dev, and only a node has /v1/kv.
      assert.deepEqual(new Set(statuses.filter((status) => status !== 404)), new Set([403]));
    }
    await expectUntouched();
  },
  /status of 40[34]/,
);

await claim(
  "a user signs in, reloads and signs out, and one who may only read cannot write",
  async () => {
    async function signIn(User, Password) {
      await fill({ User, Password }, page);
      await press("Sign in");
    }
    await page.goto(`${places.locked}#data`);
    await signIn("ann", "wrong");
    await see("The user or the password is wrong");
    await audit();
    await signIn("ann", places.password);
    await press("New key");
    await confirm("Save", { Key: "of-ann" });
    await page.waitForFunction(() => sessionStorage.length === 1);
    await page.reload();
    await see("of-ann", card("Content of the key"));
    await press("Sign out ann");
    await signIn("guest", places.password);
    await see("of-ann", card("Content of the key")); // the address still names the key
    await press("Delete key");
    await press("Delete", dialog);
    await see("You are not allowed to do this", dialog);
  },
  /status of 40[13]/,
);

await claim(
  "an administrator adds, turns off and removes a user, and the audit log shows it",
  async () => {
    await openSignedOut(`${places.locked}#users`);
    await fill({ User: "ann", Password: places.password }, page);
    await press("Sign in");
    await press("Add user");
    await confirm("Add", { Name: "shop", Password: "s3cret", Keys: "shop:*" });
    await see("writer~shop:*", card("Users"));
    await see("add user shop on >(redacted)", card("Audit log of this node"));
    await audit();
    const row = page.getByRole("row", { name: /^shop/ });
    await press("Turn off", row);
    await confirm("Turn off");
    await press("Remove", row);
    await confirm("Remove");
    await row.waitFor({ state: "detached" });
  },
  /status of 401/,
);
