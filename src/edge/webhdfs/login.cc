#include "edge/webhdfs/login.h"

#include "edge/webhdfs/limits.def"
#include "port/sync.h"
#include "wire/json/writer.h"

namespace asterias::edge_webhdfs {
namespace {

constexpr int kTokenSeconds = 24 * 3600;

// Refuses an anonymous request that may come from a foreign web page through DNS rebinding.
Answered<edge::User> unless_lured(edge::User user, const edge_web::Exchange& exchange) {
    if (auto why = user.is_guest ? exchange.doubt_about_page() : std::nullopt)
        return problem(HdfsError::Denied, std::move(*why));
    return user;
}

}  // namespace

bool Login::has_users() const { return logins().has_users_or_is_closed(); }

port::Task<Answered<edge::User>> Login::user_of(edge_web::Exchange& exchange) {
    if (exchange.head().header("origin"))
        co_return problem(HdfsError::Denied, "a web page may not use WebHDFS");
    const auto header = exchange.head().header("authorization");
    auto given = edge::credentials_in(header.value_or(""));
    std::string_view token = header.value_or("");
    if (!given && http::is_named(http::cut(token, " "), "bearer"))
        given = edge::credentials_in("Basic " + std::string(token));
    if (given && has_users()) co_return co_await check(exchange, std::move(*given));
    auto user = logins().without_password(exchange.peer());
    if (!user || (header && has_users()))
        co_return problem(HdfsError::NoLogin,
                          "this cluster needs a user and a password, by HTTP Basic or, for "
                          "Hadoop's client, by the settings dfs.webhdfs.oauth2.*");
    co_return unless_lured(std::move(*user), exchange);
}

port::Task<Answered<edge::User>> Login::check(edge_web::Exchange& exchange,
                                              edge::Credentials given) {
    using Verdict = edge::Guard::Verdict;
    const port::PeerIdentity& peer = exchange.peer();
    port::OneShot<Verdict> checked(gateway_.shard);
    logins().check(peer, given.name, given.password,
                   [&checked](Verdict verdict) { checked.set(verdict); });
    const Verdict verdict = co_await checked;
    if (verdict == Verdict::Busy)
        co_return problem(HdfsError::Standby, "too many passwords are being checked; try again");
    if (auto user = logins().conclude(verdict, peer, given.name, given.password, wrong_passwords_))
        co_return unless_lured(std::move(*user), exchange);
    co_await port::sleep(gateway_.shard, edge::wait_after_wrong_password(1));
    co_return problem(HdfsError::NoLogin, "the user or the password is wrong, or the user is off");
}

port::Task<Answered<std::string>> Login::grant_token(edge_web::Exchange& exchange) {
    std::string form;
    for (;;) {
        const auto piece = co_await exchange.read();
        if (!piece) co_return problem(HdfsError::Invalid, piece.error().context);
        if (piece->empty()) break;
        if (form.size() + piece->size() > kFormBytesMax)
            co_return problem(HdfsError::Invalid, "the form is too long (webhdfs-form-bytes-max)");
        form += piece->view();
    }
    edge::Credentials given;
    for (auto& [name, value] : http::parse_query(form).value_or(http::Pairs())) {
        if (name == "client_id") given.name = value;
        if (name == "refresh_token" || name == "client_secret") given.password = value;
    }
    if (given.name.empty() || given.password.empty())
        co_return problem(HdfsError::Invalid,
                          "the form needs the user as client_id, and the password as "
                          "refresh_token or client_secret");
    if (has_users()) {
        const auto user = co_await check(exchange, given);
        if (!user) co_return std::unexpected(user.error());
    }
    co_return json::Object()
        .add("access_token", json::to_base64(given.name + ":" + given.password))
        .add("token_type", "Bearer")
        .add("expires_in", kTokenSeconds)
        .text();
}

}  // namespace asterias::edge_webhdfs
