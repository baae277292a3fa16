// Signing in and out. The password stays in memory. To survive a reload, the tab stores a session,
// which expires.
import { ROOT, authorization, refusal, request, useAuthorization } from "./api.js";
import { base64Of } from "./bytes.js";
import { h, redraw } from "./dom.js";
import { sentence } from "./format.js";
import { attempt, button, field, heading, input, notice } from "./parts.js";
import { Source } from "./source.js";
import { follow, live } from "./stream.js";

// A proxy may serve several clusters under one origin.
const SESSION = `session ${ROOT.pathname}`;
const SIGN_ON = `sign-on ${ROOT.pathname}`;

let complaint = ""; // why single sign-on has failed

const ask = async (path, body, credentials = "") =>
  (await request(`v1/${path}`, { body, credentials })).json();
const signOn = new Source(() => ask("login/oidc"), 60e3);

export function signOut() {
  useAuthorization("");
  sessionStorage.removeItem(SESSION);
  location.reload();
}

// The password works without a session, which a cluster without a majority may be unable to give.
function signIn(event) {
  const form = new FormData(event.target);
  const header = `Basic ${base64Of(`${form.get("user").trim()}:${form.get("password")}`)}`;
  sessionStorage.removeItem(SESSION);
  useAuthorization(header);
  ask("login", {}, header).then(
    ({ session }) => header === authorization && sessionStorage.setItem(SESSION, session),
    () => {},
  );
  complaint = "";
  live.trouble = "";
  redraw();
  follow();
}

function complain(error) {
  complaint = sentence(error.message.replace(/^[A-Z]{3,} /, ""));
  redraw();
}

async function goToProvider() {
  const { url, state, verifier } = await ask("login/oidc", { redirect_uri: ROOT.href });
  sessionStorage.removeItem(SESSION);
  sessionStorage.setItem(SIGN_ON, JSON.stringify({ state, verifier, hash: location.hash }));
  location.assign(url);
}

async function returnFromProvider(query) {
  const { state, verifier, hash = "" } = JSON.parse(sessionStorage.getItem(SIGN_ON)) ?? {};
  sessionStorage.removeItem(SIGN_ON);
  history.replaceState(null, "", ROOT.href + hash);
  if (query.get("state") !== state) throw new Error("This tab has not begun that login.");
  if (query.has("error")) throw new Error(query.get("error_description") ?? query.get("error"));
  const body = { redirect_uri: ROOT.href, verifier, code: query.get("code") };
  sessionStorage.setItem(SESSION, (await ask("login/oidc", body)).session);
}

// Runs before the first request of the page.
export async function resumeSession() {
  const query = new URLSearchParams(location.search);
  if (query.has("state")) await returnFromProvider(query).catch(complain);
  const session = sessionStorage.getItem(SESSION);
  if (session) useAuthorization(`Bearer ${session}`);
}

function reason() {
  if (complaint) return notice("critical", "Single sign-on has failed", complaint);
  if (authorization.startsWith("Bearer")) return notice("note", "Your session has ended.");
  const isWrong = authorization !== "" && (live.trouble !== "" || refusal === "WRONGPASS");
  return isWrong && notice("critical", "The user or the password is wrong.");
}

export const signInPage = () =>
  h(
    "form.card.sign-in",
    { onsubmit: attempt(signIn) },
    heading("Sign in", "Use the same user and password as on the Redis port."),
    field("User", input("user", { value: "default", required: true, autocomplete: "username" })),
    field(
      "Password",
      input("password", { type: "password", required: true, autocomplete: "current-password" }),
    ),
    h("div", { role: "alert" }, reason()),
    !isSecureContext &&
      notice(
        "warning",
        "This connection is not encrypted",
        "Use https:// if the node has a certificate.",
      ),
    h("button.primary", "Sign in"),
    signOn.get("").value?.offered &&
      button("Use single sign-on", () => goToProvider().catch(complain)),
  );
