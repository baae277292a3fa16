#include "service/agent/totals.h"

#include <bit>
#include <charconv>
#include <cmath>

#include "base/ascii.h"
#include "service/agent/limits.def"
#include "wire/members.h"

namespace asterias::agent {
namespace {

constexpr size_t kAnswersKeptMax = 1024;
constexpr int64_t kTotalRoundsMax = 200, kLingerRounds = 500;
constexpr uint64_t kSlowRoundTicks = 4;  // ticks per round while a member awaits an answer
constexpr int kEstimateDigits = 5;

struct TotalQuestion {
    std::string name;
    int64_t rounds_left = 0;
    uint32_t hops = 0;
    Bytes share;
    WIRE_FIELDS(name, rounds_left, hops, share)
};

Bytes share_bytes(const gossip::Aggregate::Message& message) {
    const auto& share = std::get<gossip::Share>(message);
    wire::Writer out;
    for (const double each : {share.mass.value, share.mass.weight, share.mass.unit, share.maximum})
        out.u64(std::bit_cast<uint64_t>(each));
    return out.take();
}

// Decodes a member's share of a sum. The epoch is always 1, since a total is never restarted.
std::optional<gossip::Share> share_of(const Bytes& bytes, bool is_question) {
    wire::Reader in(bytes);
    const auto next = [&in] { return std::bit_cast<double>(in.u64()); };
    const gossip::Share share{1, {next(), next(), next()}, next(), is_question};
    return in.ok() ? std::optional(share) : std::nullopt;
}

std::optional<double> value_in(const Labels& labels, const std::string& name) {
    const auto found = labels.find(name);
    if (found == labels.end()) return std::nullopt;
    const auto value = to_number<double>(found->second);
    return value && std::isfinite(*value) ? value : std::nullopt;
}

// Formats the value as a JSON number with `digits` significant digits and no exponent.
std::string rounded(double value, int digits) {
    if (!std::isfinite(value)) return "null";
    char text[400];
    std::from_chars(
        text, std::to_chars(text, std::end(text), value, std::chars_format::general, digits).ptr,
        value);
    return {text, std::to_chars(text, std::end(text), value, std::chars_format::fixed).ptr};
}

Result<std::string> result_of(uint64_t operation, const std::string& name,
                              const gossip::Aggregate& core) {
    if (core.maximum() == std::numeric_limits<double>::lowest())
        return fail(Errc::NotFound, "no member has a number in '" + name +
                                        "'. Give it one with asterias peers set " + name + "=1");
    return json::Object()
        .add("sum", json::Raw{rounded(core.sum().value_or(NAN), kEstimateDigits)})
        .add("avg", json::Raw{rounded(core.average(), kEstimateDigits)})
        .add("max", json::Raw{rounded(core.maximum(), std::numeric_limits<double>::max_digits10)})
        .add("count", json::Fixed{core.count().value_or(NAN), 0})
        .add("operation", std::to_string(operation))
        .text();
}

}  // namespace

Totals::Totals(Agent& agent, Ledger& ledger, const Catalogue& catalogue)
    : agent_(agent),
      ledger_(ledger),
      catalogue_(catalogue),
      calls_(agent, Channel::Totals, ledger, std::bind_front(&Totals::serve, this)) {
    agent.attach(*this);
    agent.add_command("total", {1, 1, std::bind_front(&Totals::begin, this)});
}

void Totals::begin(const Words& arguments, Reply reply) {
    if (!names::is_attribute_name(arguments[0]))
        return reply(fail(Errc::InvalidArgument, "give the name of an attribute, such as load"));
    if (gossips_.size() >= kTotalsMax)
        return reply(fail(Errc::Limit,
                          "there are at most 128 totals a minute (agent-totals-max). Ask later"));
    const int64_t rounds =
        agent_.living().empty() ? 0 : 20 + 5 * std::bit_width(agent_.living().size());
    Gossip& gossip = *join(agent_.shard().entropy().next(), arguments[0], rounds, 0);
    gossip.core.begin_epoch();
    gossip.reply = std::move(reply);
}

Totals::Gossip* Totals::join(uint64_t operation, const std::string& name, int64_t rounds,
                             uint32_t hops) {
    if (const auto known = gossips_.find(operation); known != gossips_.end()) return &known->second;
    // The limit exceeds kTotalsMax because other agents may have started totals at the same time.
    if (gossips_.size() >= 8 * kTotalsMax) return nullptr;
    ledger_.arrived(operation, hops);
    const Labels& tags = agent_.self().tags;
    gossip::Aggregate core(agent_.self().id, gossip::Aggregate::Mode::PushPull,
                           value_in(tags.contains(name) ? tags : catalogue_.attributes(), name),
                           [this] { return agent_.sample(); });
    return &gossips_.emplace(operation, Gossip{std::move(core), name, rounds, hops}).first->second;
}

std::optional<Bytes> Totals::serve(NodeId from, uint64_t operation, const Bytes& bytes) {
    const auto asked = members::decode<TotalQuestion>(bytes).value_or(TotalQuestion{});
    const auto share = share_of(asked.share, true);
    if (!share || !names::is_attribute_name(asked.name) || asked.rounds_left < 0 ||
        asked.rounds_left > kTotalRoundsMax)
        return std::nullopt;
    Gossip* gossip = join(operation, asked.name, asked.rounds_left, asked.hops);
    if (!gossip || gossip->answers.size() >= kAnswersKeptMax) return std::nullopt;
    Bytes& answer = gossip->answers[{from, asked.rounds_left}];
    if (answer.empty()) {
        gossip->core.receive(from, *share);
        answer = share_bytes(gossip->core.take_messages().front().message);
    }
    return answer;
}

void Totals::ask(uint64_t operation, Gossip& gossip) {
    // Skip rounds at random. Two members that always ask each other at once would never converge.
    if (gossip.is_asking || agent_.living().empty() || agent_.shard().entropy().next() % 8 == 0)
        return;
    gossip.is_asking = true;
    gossip.core.tick();
    const auto [to, message] = gossip.core.take_messages().front();
    const TotalQuestion question{gossip.name, gossip.rounds_left, gossip.hops + 1,
                                 share_bytes(message)};
    calls_.ask(to, operation, members::encode(question), [this, operation, to](const auto& answer) {
        const auto found = gossips_.find(operation);
        if (found == gossips_.end()) return;
        found->second.is_asking = false;
        if (const auto share = share_of(answer.value_or(Bytes()), false))
            found->second.core.receive(to, *share);
    });
}

void Totals::tick() {
    ++ticks_;
    for (auto& [operation, gossip] : gossips_) {
        // The origin starts counting rounds only after another member has answered.
        if (gossip.reply && gossip.is_asking && gossip.answers.empty()) continue;
        if (gossip.is_asking && ticks_ % kSlowRoundTicks != 0) continue;
        if (--gossip.rounds_left > 0)
            ask(operation, gossip);
        else if (gossip.reply)
            std::exchange(gossip.reply, {})(result_of(operation, gossip.name, gossip.core));
    }
    std::erase_if(gossips_, [](auto& each) { return each.second.rounds_left < -kLingerRounds; });
}

}  // namespace asterias::agent
