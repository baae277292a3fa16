#include "edge/http/login.h"

#include "edge/shared/users/logins.h"
#include "edge/shared/users/passes.h"
#include "proto/http/url.h"

namespace asterias::edge_http {
namespace {

Response login_problem(const Error& error) {
    return error.code == Errc::Unavailable ? problem(503, "TRYAGAIN " + error.context)
                                           : problem(403, "NOPERM " + error.context);
}

// The references of all these functions outlive their tasks.
port::Task<Response> begin_session(port::Shard& shard, edge::Passes& passes, edge::Pass pass) {
    pass.expires = shard.clock().wall().millis() / 1000 + passes.session_time() / seconds(1);
    const auto text = co_await passes.seal(shard, edge::Passes::Use::Console, pass);
    if (!text) co_return login_problem(text.error());
    co_return json_response(
        json::Object().add("session", *text).add("expires_ms", pass.expires * 1000).text());
}

port::Task<Response> serve_login(port::Shard& shard, edge::Guard& guard, const Request& request) {
    const auto given = edge::credentials_in(request.header("authorization").value_or(""));
    if (!given || request.user.is_guest)
        return at_once(
            problem(400, "ERR a session needs the password or a stored token of a user"));
    return begin_session(shard, *guard.passes(), {.user = given->name, .proof = given->password});
}

port::Task<Response> serve_sign_on(port::Shard& shard, edge::Guard& guard, const Request& request) {
    edge::Passes& passes = *guard.passes();
    if (!request.changes())
        co_return json_response(json::Object().add("offered", passes.offers_sign_on()).text());
    if (!passes.offers_sign_on())
        co_return problem(409, "ERR this node needs the settings oidc-issuer and oidc-client-id");
    const json::Value body = json::parse_or_null(request.body.view());
    edge::Passes::SignOn flow{.redirect_uri = body.string("redirect_uri"),
                              .verifier = body.string("verifier"),
                              .code = body.string("code")};
    if (!http::parse_endpoint(flow.redirect_uri) || flow.code.empty() != flow.verifier.empty())
        co_return problem(400,
                          "ERR send redirect_uri, and in the second step also code and verifier");
    if (flow.code.empty()) {
        flow.verifier = guard.random_digits(64);
        flow.state = guard.random_digits(32);
        const auto url = co_await passes.begin(shard, flow);
        if (!url) co_return login_problem(url.error());
        co_return json_response(json::Object()
                                    .add("url", *url)
                                    .add("state", flow.state)
                                    .add("verifier", flow.verifier)
                                    .text());
    }
    const auto user = co_await passes.finish(shard, flow);
    if (user) co_return co_await begin_session(shard, passes, *user->pass);
    edge::Logins(shard, &guard, "http").record_wrong_password(request.peer, "");
    co_return login_problem(user.error());
}

}  // namespace

void add_login_routes(Door& door, edge::Guard& guard) {
    door.add({"/v1/login", "POST", Rule::Data,
              std::bind_front(serve_login, std::ref(door.shard()), std::ref(guard))});
    door.add({"/v1/login/oidc", "GET, POST", Rule::Login,
              std::bind_front(serve_sign_on, std::ref(door.shard()), std::ref(guard))});
}

}  // namespace asterias::edge_http
