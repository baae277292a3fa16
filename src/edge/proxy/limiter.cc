#include "edge/proxy/limiter.h"

#include "edge/proxy/limits.def"
#include "facet/lua/sha1.h"

namespace asterias::edge_proxy {
namespace {

constexpr Duration kPatience = seconds(1), kProbePause = milliseconds(250);

std::string_view cookie_in(const http::Message& request, std::string_view name) {
    for (const http::Field& field : request.fields)
        for (auto rest = http::is_named(field.name, "cookie") ? field.value : ""; !rest.empty();)
            if (std::string_view one = http::cut(rest, ";");
                http::trimmed(http::cut(one, "=")) == name)
                return one;
    return {};
}

}  // namespace

std::string_view Sender::trait(const route::Trait& which) const {
    using Of = route::Trait::Of;
    if (which.of == Of::Address) return address;
    if (which.of == Of::User) return user;
    if (which.of == Of::All || !request) return {};
    if (which.of == Of::Path) return request->target.substr(0, request->target.find('?'));
    return which.of == Of::Header ? request->header(which.name).value_or("")
                                  : cookie_in(*request, which.name);
}

// The key is a digest, because a header may be long or secret. A changed limit gets a new key.
void Limiter::add_claims(std::vector<Claim>& to, const std::string& owner,
                         const std::vector<route::Limit>& limits, const Sender& sender) {
    for (const route::Limit& limit : limits) {
        std::string text = owner + ' ' + limit.by.name;
        for (const int64_t number : {int64_t{std::to_underlying(limit.by.of)}, int64_t{limit.calls},
                                     int64_t{limit.burst}, limit.per.count()})
            text += ' ' + std::to_string(number);
        to.push_back({lua::sha1_hex(text.append(" ").append(sender.trait(limit.by))), limit});
    }
}

void Limiter::take(std::vector<Claim> claims, Done done) {
    if (claims.empty()) return done({});
    const Claim first = std::move(claims.front());
    claims.erase(claims.begin());
    take_one(first,
             [this, rest = std::move(claims), then = std::move(done)](Duration wait) mutable {
                 if (wait == Duration()) return take(std::move(rest), std::move(then));
                 board_.limited.add();
                 then(wait);
             });
}

void Limiter::take_one(const Claim& claim, Done done) {
    const Instant now = gateway_.now();
    if (is_alone_ && now >= next_probe_ && !std::exchange(is_probing_, true))
        ask(claim.key, claim.limit, 0);
    if (is_alone_ || (lines_.size() >= kLinesMax && !lines_.contains(claim.key)))
        return done(board_.take_alone(claim.key, claim.limit, now));
    Line& line = lines_.try_emplace(claim.key, claim.limit).first->second;
    if (now < line.refuses_until) return done(line.retry_at - now);
    line.waiting.push_back(std::move(done));
    if (!std::exchange(line.is_asking, true)) ask(claim.key, claim.limit, 1);
}

void Limiter::ask(const std::string& key, const route::Limit& limit, size_t count) {
    if (!stream_) stream_ = execute::StreamId(gateway_.new_client_id());
    kv::Command command{.op = kv::Op::Call,
                        .facet = kv::Facet::Limits,
                        .number = resp::command_spec(resp::CommandId::ClThrottle).call,
                        .keys = {Bytes::copy(key)}};
    for (const int64_t number : {int64_t{limit.burst} - 1, int64_t{limit.calls},
                                 int64_t{limit.per / seconds(1)}, static_cast<int64_t>(count)})
        command.values.push_back(Bytes::copy(std::to_string(number)));
    gateway_.strategy.execute(
        {.command = std::move(command), .remaining = kPatience, .stream = stream_},
        [weak = anchor_.weak(), key, count](const execute::Outcome& outcome) {
            if (weak.get()) weak.get()->take_answer(key, count, outcome.reply);
        });
}

// The reply's items are: refused or not, the burst size, the remaining burst, the seconds to wait.
void Limiter::take_answer(const std::string& key, size_t count, const kv::Reply& reply) {
    const Instant now = gateway_.now();
    is_alone_ = reply.items.size() < 4;
    next_probe_ = now + kProbePause;
    if (is_alone_)
        board_.note_passing(
            admin::FindingCode::RateLimitsLocal,
            "has counted rate limits locally, because @limits answered: " + reply.text.str(),
            "Each node admits the whole rate until that keyspace answers again.", now);
    if (count == 0) {
        is_probing_ = false;
        if (!is_alone_) board_.note(admin::FindingCode::RateLimitsLocal, "");
        return;
    }
    Line& line = lines_.at(key);
    const route::Limit limit = line.limit;
    const bool is_refused = !is_alone_ && reply.items[0].integer != 0;
    const auto remaining = is_alone_ ? 0 : static_cast<size_t>(reply.items[2].integer);
    if (is_refused && remaining > 0) return refuse_surplus(key, std::min(remaining, count), count);
    // The reply's wait is rounded up to seconds, and lasts until all `count` calls would pass.
    if (is_refused) {
        const Duration interval = limit.per / limit.calls;
        const Duration told =
            count == 1 ? seconds(std::max<int64_t>(reply.items[3].integer, 1)) : interval;
        line.retry_at = now + std::min(told, interval);
        line.refuses_until = now + std::max(count == 1 ? told - seconds(1) : Duration(),
                                            std::min<Duration>(interval / 4, milliseconds(100)));
    }
    std::vector<std::pair<Done, Duration>> verdicts;
    while (!line.waiting.empty() && (is_alone_ || is_refused || verdicts.size() < count)) {
        verdicts.emplace_back(std::move(line.waiting.front()),
                              is_alone_    ? board_.take_alone(key, limit, now)
                              : is_refused ? line.retry_at - now
                                           : Duration());
        line.waiting.pop_front();
    }
    line.is_asking = !line.waiting.empty();
    if (line.is_asking)
        ask(key, limit, std::min<size_t>(line.waiting.size(), limit.burst));
    else if (!is_refused)
        lines_.erase(key);
    for (auto& [done, wait] : verdicts)
        done(wait);
}

// Refuses the waiting requests after the first `places`, so that the queue cannot grow for ever.
void Limiter::refuse_surplus(const std::string& key, size_t places, size_t asked) {
    Line& line = lines_.at(key);
    const auto from = line.waiting.begin() + static_cast<ptrdiff_t>(places),
               to = line.waiting.begin() + static_cast<ptrdiff_t>(asked);
    std::vector<Done> surplus(std::make_move_iterator(from), std::make_move_iterator(to));
    line.waiting.erase(from, to);
    const Duration interval = line.limit.per / line.limit.calls;
    ask(key, line.limit, places);
    for (Done& done : surplus)
        done(interval);
}

bool Limiter::sweep() {
    std::erase_if(lines_, [now = gateway_.now()](const auto& one) {
        return !one.second.is_asking && one.second.refuses_until <= now;
    });
    return !lines_.empty();
}

}  // namespace asterias::edge_proxy
