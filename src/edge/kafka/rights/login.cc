// SASL with the mechanism PLAIN (RFC 4616). A token serves as a password.
#include "edge/kafka/handlers.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {
namespace {

using Verdict = edge::Guard::Verdict;

constexpr std::string_view kWrongPassword = "Authentication failed: wrong user or password";

std::optional<std::string> seat(Parts& parts, Line& line, edge::User user) {
    if (!parts.logins.take_seat(line.seat, user, line.peer))
        return "this user has no connection left (connections-max)";
    line.user = std::move(user);
    return std::nullopt;
}

// Returns why the login is refused, or nothing. The exchange outlives the task.
port::Task<std::optional<std::string>> log_in(Exchange& exchange, std::string token) {
    Parts& parts = exchange.parts;
    Line& line = *exchange.line;
    const size_t first = token.find('\0'), second = token.find('\0', first + 1);
    if (second == std::string::npos)
        co_return "Authentication failed: the token is not one of the mechanism PLAIN";
    const std::string name = token.substr(first + 1, second - first - 1);
    const std::string password = token.substr(second + 1);
    if (first > 0 && token.substr(0, first) != name)
        co_return "Authentication failed: a user cannot act as another one";
    if (!parts.logins.has_users()) co_return admit_without_password(parts, line);

    port::OneShot<Verdict> checked(parts.gateway.shard);
    line.give_up_login = parts.logins.check(line.peer, name, password,
                                            [&checked](Verdict verdict) { checked.set(verdict); });
    const Verdict verdict = co_await checked;
    line.give_up_login = nullptr;
    if (verdict == Verdict::Busy) {
        // Clients take a refused login as final, and try again after a closed connection.
        exchange.has_response = false;
        co_return std::string(edge::kBusyPasswords);
    }
    if (auto user =
            parts.logins.conclude(verdict, line.peer, name, password, parts.wrong_passwords)) {
        auto no_seat = seat(parts, line, std::move(*user));
        exchange.has_response = !no_seat;  // as above
        co_return no_seat;
    }
    // The end of the client's output must not shorten this wait.
    Wait wait(parts.bells);
    co_await wait.until(exchange.now() + edge::wait_after_wrong_password(1));
    co_return std::string(kWrongPassword);
}

}  // namespace

std::optional<std::string> admit_without_password(Parts& parts, Line& line) {
    if (auto user = parts.logins.without_password(line.peer))
        return seat(parts, line, std::move(*user));
    return "it has not logged in; use SASL with the mechanism PLAIN";
}

port::Task<kafka::sasl_handshake::Response> serve_sasl_handshake(
    Exchange& exchange, kafka::sasl_handshake::Request request) {
    Line& line = *exchange.line;
    Code code = Code::None;
    if (line.user || line.login != Line::Login::Due) {
        code = Code::IllegalSaslState;
        exchange.closes = "SASL must come once, and before all requests but ApiVersions";
    } else if (request.mechanism != "PLAIN") {
        code = Code::UnsupportedSaslMechanism;
        exchange.closes = "it has chosen a mechanism of SASL other than PLAIN";
    } else {
        line.login = exchange.version == 0 ? Line::Login::ChosenBare : Line::Login::Chosen;
    }
    co_return kafka::sasl_handshake::Response{code, {"PLAIN"}};
}

port::Task<kafka::sasl_authenticate::Response> serve_sasl_authenticate(
    Exchange& exchange, kafka::sasl_authenticate::Request request) {
    Line& line = *exchange.line;
    Fault fault;
    if (!exchange.is_bare && line.login != Line::Login::Chosen)
        fault = {Code::IllegalSaslState, "SaslAuthenticate must follow SaslHandshake"};
    else if (auto refusal = co_await log_in(exchange, request.token.str()))
        fault = {Code::SaslAuthenticationFailed, std::move(*refusal)};
    line.login = fault ? Line::Login::Failed : Line::Login::Done;
    exchange.closes = fault.message;
    co_return kafka::sasl_authenticate::Response{fault.code, fault.message};
}

}  // namespace asterias::edge_kafka
