#include "service/sharing/dht.h"

#include "wire/json/writer.h"

namespace asterias::sharing {
namespace {

static_assert(dht::kMessageBytesMax <= agent::kPayloadBytesMax);
static_assert(dht::kTick == agent::kTick);

json::Object cost_of(const dht::DhtOutcome& outcome) {
    return json::Object()
        .add("messages", outcome.requests + outcome.replies)
        .add("hops", outcome.hops);
}

Result<std::string> reply_to_put(const dht::DhtOutcome& outcome) {
    if (outcome.copies > 0)
        return json::Object().add("copies", outcome.copies).merge(cost_of(outcome)).text();
    if (outcome.silent > 0)
        return fail(Errc::Timeout, "no agent confirmed the value; it may or may not be stored");
    return fail(Errc::Limit, "the agents near this key store " + std::to_string(dht::kHeldKeysMax) +
                                 " keys each (dht-keys-max); wait until some expire");
}

Result<std::string> reply_to_get(const dht::DhtOutcome& outcome) {
    if (!outcome.value && outcome.silent >= outcome.answered)
        return fail(Errc::Timeout, "no value was found, but " + std::to_string(outcome.silent) +
                                       " of the agents near this key did not answer; try again");
    const auto data = outcome.value.transform([](const auto& bytes) { return json::Data{bytes}; });
    return json::Object().add("value", data).merge(cost_of(outcome)).text();
}

}  // namespace

Dht::Dht(agent::Host& host)
    : host_(host),
      core_(host.self().id, Prng(host.shard().entropy().next())),
      ticked_(host.shard().clock().now()),
      sent_bytes_(host.metrics().counter("asterias_agent_dht_sent_bytes_total",
                                         "Bytes of the messages that the DHT has sent")),
      keys_(host.metrics().gauge("asterias_agent_dht_keys", "Keys that this agent stores")) {
    host.attach(agent::Channel::Dht, *this);
    for (const NodeId member : host.living())
        core_.meet(member);
    const auto run_put = [this](const agent::Words& arguments, const agent::Reply& reply) {
        if (const auto begun = put(arguments, reply); !begun) reply(std::unexpected(begun.error()));
    };
    const auto run_get = [this](const agent::Words& arguments, const agent::Reply& reply) {
        if (const auto begun = get(arguments[0], reply); !begun)
            reply(std::unexpected(begun.error()));
    };
    host.add_command("put", {3, 3, run_put});
    host.add_command("get", {1, 1, run_get});
}

Result<> Dht::admit(const std::string& key) const {
    if (key.empty()) return fail(Errc::InvalidArgument, "the key is empty");
    if (key.size() > dht::kKeyLengthMax)
        return fail(Errc::Limit, "a key has at most " + std::to_string(dht::kKeyLengthMax) +
                                     " bytes (dht-key-bytes-max)");
    if (waiting_.size() >= kOperationsMax)
        return fail(Errc::Limit, "too many look-ups are running (dht-operations-max); try again");
    return {};
}

Result<> Dht::put(const agent::Words& arguments, const agent::Reply& reply) {
    TRY(admit(arguments[0]));
    if (arguments[1].size() > dht::kValueLengthMax)
        return fail(Errc::Limit,
                    "a value has at most " + std::to_string(dht::kValueLengthMax) +
                        " bytes (dht-value-bytes-max); share a file, and put its id instead");
    const milliseconds life(TRY(number_of("the life in ms", arguments[2], dht::kLifeMsMax)));
    await(core_.put(arguments[0], arguments[1], life, host_.shard().clock().wall()),
          [reply](const dht::DhtOutcome& outcome) { reply(reply_to_put(outcome)); });
    return {};
}

Result<> Dht::get(const std::string& key, const agent::Reply& reply) {
    TRY(admit(key));
    await(core_.get(key),
          [reply](const dht::DhtOutcome& outcome) { reply(reply_to_get(outcome)); });
    return {};
}

void Dht::provide(uint64_t position, dht::Holding holding, Done done) {
    await(core_.provide(position, holding), std::move(done));
}

void Dht::find_providers(uint64_t position, Done done) {
    await(core_.find_providers(position), std::move(done));
}

void Dht::await(dht::OperationId id, Done done) {
    if (done) waiting_.emplace(id, std::move(done));
    flush();
}

void Dht::on_datagram(NodeId from, const Bytes& payload) {
    if (const auto message = dht::decode(payload)) core_.receive(from, *message);
    flush();
}

void Dht::on_member(const agent::Member& member) {
    member.is_living() ? core_.on_joined(member.id) : core_.on_left(member.id);
}

void Dht::tick() {
    const Instant now = host_.shard().clock().now();
    core_.tick(now - std::exchange(ticked_, now));
    if (core_.take_lost_contacts())
        for (const NodeId member : host_.living())
            core_.meet(member);
    flush();
}

void Dht::flush() {
    for (const auto& [to, message] : core_.take_messages()) {
        const Bytes bytes = dht::encode(message);
        sent_bytes_.add(bytes.size());
        host_.send(to, agent::Channel::Dht, bytes.view());
    }
    keys_.set(static_cast<int64_t>(core_.records().value_count()));
    for (const dht::DhtOutcome& outcome : core_.take_outcomes())
        if (const auto waiter = waiting_.extract(outcome.id)) waiter.mapped()(outcome);
}

}  // namespace asterias::sharing
