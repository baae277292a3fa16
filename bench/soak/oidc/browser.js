// Runs oidc-provider, and signs in to the console through it. ../test_sign_on.py starts this.
import assert from "node:assert/strict";
import { once } from "node:events";
import Provider from "oidc-provider";
import * as harness from "../../../tests/browser/harness.js";

const { audit, browser, claim, fill, openSignedOut, page, places, press, screenshot, see } = harness;
const GROUPS = { ann: ["ops"], bob: ["staff"], eve: ["guests"] };
// The provider's own pages ask for a font, whose host the browser does not resolve.
const REFUSED = /status of (40[134]|503)|ERR_NAME_NOT_RESOLVED/;

const provider = new Provider(`http://127.0.0.1:${places.port}`, {
  clients: [{ client_id: "console", client_secret: places.secret, redirect_uris: places.nodes }],
  claims: { email: ["email", "email_verified"], profile: ["groups"] },
  pkce: { required: () => true },
  findAccount: (_, sub) => ({
    accountId: sub,
    claims: () => ({ sub, email: `${sub}@shop.test`, email_verified: true, groups: GROUPS[sub] }),
  }),
});
const server = provider.listen(places.port, "127.0.0.1");
await once(server, "listening");

async function begin(address) {
  await page.context().clearCookies();
  await openSignedOut(address);
  await press("Use single sign-on");
}

async function signOn(name, address) {
  await begin(address);
  await page.fill("[name=login]", name);
  await page.fill("[name=password]", "any");
  await press("Sign-in");
  await press("Continue");
}

const CLAIMS = {
  async "an administrator signs on, returns to her page, reloads and signs out"() {
    await signOn("ann", `${places.nodes[0]}#users`);
    await see("Add user");
    assert.equal(page.url(), `${places.nodes[0]}#users`);
    await page.reload();
    await see("Add user");
    await screenshot("signed-on");
    await press("Sign out oidc:ann@shop.test");
    await see("Use single sign-on");
    await audit();
  },
  async "a reader gets no page of administrators"() {
    await signOn("bob", `${places.nodes[1]}#users`);
    await see("This page is not available");
  },
  async "a person without a role, a cancelled login and a foreign answer are refused"() {
    await signOn("eve", places.nodes[0]);
    await see("is in no group");
    await screenshot("refused");
    await begin(places.nodes[0]);
    await page.getByText("Cancel").click();
    await see("Single sign-on has failed");
    await page.goto(`${places.nodes[0]}?code=a&state=b`);
    await see("This tab has not begun that login");
  },
  async "without the provider, a session goes on and a local administrator signs in"() {
    await signOn("ann", `${places.nodes[2]}#users`);
    await see("Add user");
    server.close().closeAllConnections();
    await page.reload();
    await see("Add user");
    await begin(`${places.nodes[2]}#users`);
    await see("The identity provider is not usable");
    await fill({ User: "root", Password: places.password }, page);
    await press("Sign in");
    await see("Add user");
  },
};
for (const [text, work] of Object.entries(CLAIMS)) await claim(text, work, REFUSED);
server.close();
await browser.close();
