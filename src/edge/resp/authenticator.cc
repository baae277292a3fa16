#include "edge/resp/authenticator.h"

#include <algorithm>

#include "edge/resp/client.h"
#include "proto/resp/errors.h"

namespace asterias::edge_resp {

namespace {

// A connection that has never authenticated may cost next to nothing.
constexpr uint32_t kGuestCommandsMax = 8;  // guest-commands-max, AUTH among them
constexpr size_t kGuestUnsentMax = 1024;   // guest-unsent-max

constexpr std::string_view kTooManyOfGuest =
    "ERR too many commands before AUTH (guest-commands-max); the connection is closed";

void adopt(Client& client, const resp::HelloOptions& options) {
    if (options.client_name) client.name = options.client_name->str();
    if (options.version)
        client.version =
            *options.version == 3 ? resp::ProtocolVersion::Resp3 : resp::ProtocolVersion::Resp2;
}

void greet(const Client& client, resp::ReplyWriter& out) {
    out.map(7);
    // Clients choose by these two what they may ask for.
    out.bulk("server"), out.bulk("redis");
    out.bulk("version"), out.bulk(edge::kRedisVersion);
    out.bulk("proto"), out.integer(static_cast<int64_t>(client.version));
    out.bulk("id"), out.integer(static_cast<int64_t>(client.id));
    out.bulk("mode"), out.bulk("standalone");
    out.bulk("role"), out.bulk("master");
    out.bulk("modules"), out.array(0);
}

}  // namespace

Authenticator::Authenticator(Client& client, resp::Parser& parser)
    : door_(client.door),
      gateway_(client.gateway),
      client_(client),
      parser_(parser),
      timeout_(gateway_.shard) {
    reset();
}

void Authenticator::reset() {
    Guard* guard = gateway_.options.guard;
    authenticated_ = !guard || !guard->required();
    client_.user = {edge::kDefaultUser};
    was_user_ = was_user_ || authenticated_;
    parser_.set_authenticated(authenticated_);
    if (!authenticated_ && !timeout_.running())
        timeout_.start(gateway_.options.auth_timeout, [this] { timed_out(); });
}

void Authenticator::admit(edge::User user) {
    authenticated_ = was_user_ = true;
    client_.user = std::move(user);
    failures_ = 0;
    parser_.set_authenticated(true);
    timeout_.cancel();
}

void Authenticator::end() {
    if (give_up_) give_up_();
}

void Authenticator::timed_out() {
    if (client_.ended) return;
    door_.metrics.auth_timeouts.add();
    client_.end();  // at once, because the client may never read its replies
}

bool Authenticator::guest_may_ask() {
    const bool reads =
        client_.connection->unsent() + client_.replies.held_bytes() <= kGuestUnsentMax;
    if (reads && ++guest_commands_ <= kGuestCommandsMax) return true;
    door_.metrics.guests_closed.add();
    if (!reads) {
        client_.end();
        return false;
    }
    client_.replies.error(kTooManyOfGuest);
    client_.ending = true;
    return false;
}

bool Authenticator::has_credentials(const resp::Request& hello) {
    const auto parsed = resp::parse_hello_options(hello);
    const auto* options = std::get_if<resp::HelloOptions>(&parsed);
    return options && options->credentials;
}

std::variant<Authenticator::Credentials, std::string_view> Authenticator::credentials_of(
    const resp::CommandSpec& spec, const resp::Request& request) const {
    if (spec.id == resp::CommandId::Hello) {
        auto options = std::get<resp::HelloOptions>(resp::parse_hello_options(request));
        const auto& given = *options.credentials;
        return Credentials{given.user.str(), given.password.str(), options};
    }
    if (request.size() > 3) return resp::kSyntaxError;
    if (request.size() == 3) return Credentials{request[1].str(), request[2].str(), {}};
    if (!gateway_.options.guard || !gateway_.options.guard->required())
        return resp::kNoPasswordConfigured;
    return Credentials{std::string(edge::kDefaultUser), request[1].str(), {}};
}

void Authenticator::auth(const resp::CommandSpec& spec, const resp::Request& request) {
    auto given = credentials_of(spec, request);
    if (auto* error = std::get_if<std::string_view>(&given)) return client_.replies.error(*error);
    auto& credentials = std::get<Credentials>(given);
    const uint64_t number = client_.replies.next();
    client_.replies.add();
    check(credentials, [this, number, user = credentials.user,
                        options = credentials.hello](Guard::Verdict verdict) {
        Chain reply;
        resp::ReplyWriter out(reply, client_.version, &gateway_.recorder);
        take_verdict(verdict, user, options, out);
        Slot& slot = client_.replies.at(number);
        slot.raw = reply.flatten();
        slot.noted.failed = verdict != Guard::Verdict::Right;
        slot.ready = true;
        client_.replies.charge(slot.raw.size());
        client_.replies.write_ready();
    });
}

void Authenticator::auth_in_exec(const Queued& part, resp::ReplyWriter& out) {
    auto given = credentials_of(*part.spec, part.request);
    if (auto* error = std::get_if<std::string_view>(&given)) return out.error(*error);
    // The first user was configured while EXEC waited for earlier commands.
    if (!part.verdict) return out.error(resp::kNoPasswordConfigured);
    auto& credentials = std::get<Credentials>(given);
    take_verdict(*part.verdict, credentials.user, credentials.hello, out);
}

// Answers in the version that it switches to, as Redis does.
void Authenticator::hello(const resp::Request& request, resp::ReplyWriter& out) {
    auto parsed = resp::parse_hello_options(request);
    if (auto* error = std::get_if<resp::ArgumentError>(&parsed)) return out.error(error->text);
    if (!authenticated_) return out.error(resp::kHelloUnauthenticated);
    adopt(client_, std::get<resp::HelloOptions>(parsed));
    out.speak(client_.version);
    greet(client_, out);
}

void Authenticator::check(const Credentials& credentials, Guard::Done done) {
    done_ = std::move(done);
    client_.intake.hold(Hold::Password);
    Guard* guard = gateway_.options.guard;
    // If no users are configured, there is only the default user, and any password is right.
    if (!guard || !guard->required())
        return on_verdict(credentials.user == edge::kDefaultUser ? Guard::Verdict::Right
                                                                 : Guard::Verdict::Wrong);
    auto give_up =
        guard->check(gateway_.shard, edge::host_of(client_.connection->peer()), credentials.user,
                     credentials.password,
                     client_.while_alive([this](Guard::Verdict verdict) { on_verdict(verdict); }));
    if (done_) give_up_ = std::move(give_up);
}

void Authenticator::on_verdict(Guard::Verdict verdict) {
    if (verdict != Guard::Verdict::Wrong) return answer(verdict);
    door_.metrics.wrong_passwords.add();
    // The log does not show the user name, because people type their password there by mistake.
    if (failures_ == 0)
        door_.wrong_password_log.add(client_.connection->peer().address, gateway_.now());
    ++failures_;
    client_.after(edge::wait_after_wrong_password(failures_),
                  [this] { answer(Guard::Verdict::Wrong); });
}

void Authenticator::answer(Guard::Verdict verdict) {
    if (client_.ended || !done_) return;
    give_up_ = nullptr;
    client_.intake.release(Hold::Password);
    std::exchange(done_, nullptr)(verdict);
}

// A HELLO is answered in the version that it switches to.
void Authenticator::take_verdict(Guard::Verdict verdict, const std::string& user,
                                 const std::optional<resp::HelloOptions>& hello,
                                 resp::ReplyWriter& out) {
    if (verdict == Guard::Verdict::Right) {
        admit({user, gateway_.options.guard && gateway_.options.guard->reads_only(user)});
        if (hello) adopt(client_, *hello);
    }
    out.speak(client_.version);
    if (verdict == Guard::Verdict::Wrong)
        out.error(resp::kWrongPassword);
    else if (verdict == Guard::Verdict::Busy)
        out.error(edge::kBusyPasswords);
    else if (hello)
        greet(client_, out);
    else
        out.ok();
}

}  // namespace asterias::edge_resp
