#include "facet/queue/policy/policy.h"

#include <algorithm>
#include <ranges>

#include "proto/regex/pattern.h"

namespace asterias::queue {
namespace {

constexpr std::string_view kTargetNames[] = {"all",           "queues",  "classic_queues",
                                             "quorum_queues", "streams", "exchanges"};

// A policy with a key that a type of queue lacks does not apply to that type at all.
constexpr uint8_t kOfClassic = 1, kOfQuorum = 2, kOfBoth = kOfClassic | kOfQuorum, kOfOperators = 4;

struct PolicyKey {
    enum class Value : uint8_t { Integer, Name, Choice, Any };
    std::string_view name;
    uint8_t traits;
    Value value;
    int64_t least = 0;           // of an integer
    std::string_view choices{};  // separated by '|'
};

// clang-format off
constexpr PolicyKey kPolicyKeys[] = {
    {"alternate-exchange", kOfBoth, PolicyKey::Value::Name},
    {"consumer-timeout", kOfBoth, PolicyKey::Value::Integer},
    {"dead-letter-exchange", kOfBoth, PolicyKey::Value::Name},
    {"dead-letter-routing-key", kOfBoth, PolicyKey::Value::Name},
    {"dead-letter-strategy", kOfQuorum, PolicyKey::Value::Choice, 0, "at-most-once|at-least-once"},
    {"delivery-limit", kOfQuorum | kOfOperators, PolicyKey::Value::Integer, INT64_MIN},
    {"expires", kOfBoth | kOfOperators, PolicyKey::Value::Integer, 1},
    {"max-length", kOfBoth | kOfOperators, PolicyKey::Value::Integer},
    {"max-length-bytes", kOfBoth | kOfOperators, PolicyKey::Value::Integer},
    {"message-ttl", kOfBoth | kOfOperators, PolicyKey::Value::Integer},
    {"overflow", kOfBoth | kOfOperators, PolicyKey::Value::Choice, 0, "drop-head|reject-publish|reject-publish-dlx"},
    // These say how RabbitMQ stores, places or mirrors a queue. Here every queue is replicated, and on disk.
    {"max-in-memory-length", kOfQuorum | kOfOperators, PolicyKey::Value::Integer},
    {"max-in-memory-bytes", kOfQuorum | kOfOperators, PolicyKey::Value::Integer},
    {"target-group-size", kOfQuorum | kOfOperators, PolicyKey::Value::Integer, 1},
    {"queue-version", kOfBoth | kOfOperators, PolicyKey::Value::Integer, 1},
    {"queue-mode", kOfClassic, PolicyKey::Value::Choice, 0, "default|lazy"},
    {"queue-leader-locator", kOfBoth, PolicyKey::Value::Choice, 0, "client-local|balanced|random|least-leaders"},
    {"queue-master-locator", kOfClassic, PolicyKey::Value::Name},
    {"ha-mode", kOfClassic | kOfOperators, PolicyKey::Value::Name},
    {"ha-params", kOfClassic | kOfOperators, PolicyKey::Value::Any},
    {"ha-sync-mode", kOfClassic | kOfOperators, PolicyKey::Value::Name},
    {"ha-sync-batch-size", kOfBoth, PolicyKey::Value::Integer},
    {"ha-promote-on-shutdown", kOfClassic, PolicyKey::Value::Name},
    {"ha-promote-on-failure", kOfClassic, PolicyKey::Value::Name},
    // These are for streams, which do not exist here.
    {"max-age", 0, PolicyKey::Value::Name},
    {"initial-cluster-size", 0, PolicyKey::Value::Integer},
    {"stream-max-segment-size-bytes", 0, PolicyKey::Value::Integer},
    {"stream-filter-size-bytes", kOfBoth, PolicyKey::Value::Integer},
};
// clang-format on

const PolicyKey* policy_key_of(const amqp::Field& field) {
    const auto* found = std::ranges::find(kPolicyKeys, field.name.view(), &PolicyKey::name);
    return found == std::end(kPolicyKeys) ? nullptr : found;
}

// Returns what the key takes, or nullopt if the field has such a value.
std::optional<std::string> expected_instead(const amqp::Field& field, const PolicyKey& key) {
    switch (key.value) {
        case PolicyKey::Value::Integer:
            if (const auto number = field.integer(); number && *number >= key.least) break;
            return key.least < 0 ? "an integer" : "an integer from " + std::to_string(key.least);
        case PolicyKey::Value::Name:
            if (field.is_text() && field.value.size() <= kNameBytesMax) break;
            return "a text of at most 255 bytes";
        case PolicyKey::Value::Choice:
            for (const auto choice : std::views::split(key.choices, '|'))
                if (field.is_text() && field.value.view() == std::string_view(choice))
                    return std::nullopt;
            return std::string(key.choices);
        case PolicyKey::Value::Any:
            break;
    }
    return std::nullopt;
}

Checked<> check_policy_field(const amqp::Field& field, bool is_operator) {
    const auto wrong = [&field](const std::string& why) {
        return fault(Code::PreconditionFailed, "the policy key '" + field.name.str() + "' " + why);
    };
    const PolicyKey* key = policy_key_of(field);
    if (!key && field.name.view().starts_with("federation-"))
        return wrong("is not supported, because there is no federation; leave it out");
    if (!key) return wrong("is not supported; leave it out");
    if (is_operator && !(key->traits & kOfOperators))
        return wrong("cannot be part of an operator policy; put it into an ordinary one");
    if (const auto expected = expected_instead(field, *key)) return wrong("takes " + *expected);
    return {};
}

// Returns kNone for a key that is absent, negative or beyond `most`, which all mean no limit.
uint64_t limit_in(const amqp::Table& definition, std::string_view key, uint64_t most = INT64_MAX) {
    const amqp::Field* field = find_field(definition, key);
    const auto limit = static_cast<uint64_t>(field ? field->integer().value_or(-1) : -1);
    return limit <= most ? limit : kNone;
}

void govern_dead_letters(Settings& settings, const amqp::Table& definition) {
    const amqp::Field* exchange = find_field(definition, "dead-letter-exchange");
    if (exchange && settings.dead_letters <= DeadLetters::Beside) {
        settings.dead_letters = DeadLetters::ToExchange;
        settings.dead_exchange = exchange->value;
    }
    const amqp::Field* key = find_field(definition, "dead-letter-routing-key");
    if (key && settings.dead_letters == DeadLetters::ToExchange) {
        settings.dead_letters = DeadLetters::ToKey;
        settings.dead_key = key->value;
    }
}

}  // namespace

std::string_view name_of(Target target) {
    return kTargetNames[std::to_underlying(target) % std::size(kTargetNames)];
}

std::optional<Target> target_named(std::string_view name) {
    const auto* found = std::ranges::find(kTargetNames, name);
    if (found == std::end(kTargetNames)) return std::nullopt;
    return static_cast<Target>(found - kTargetNames);
}

Checked<> check_policy(const Policy& policy, bool is_operator) {
    if (policy.definition.size() > kArgumentsBytesMax)
        return fault(Code::PreconditionFailed,
                     "a definition has at most 16384 bytes (queue-arguments-bytes-max)");
    const amqp::Table definition = amqp::read_table(policy.definition);
    if (definition.empty())
        return fault(Code::PreconditionFailed, "the definition of a policy needs a key");
    for (const amqp::Field& field : definition) {
        TRY(check_policy_field(field, is_operator));
        if (find_field(definition, field.name.view()) != &field)
            return fault(Code::PreconditionFailed,
                         "the policy key '" + field.name.str() + "' is given twice");
    }
    const auto selector = regex::Selector::compile(policy.pattern.view());
    if (selector) return {};
    return fault(Code::PreconditionFailed,
                 "the pattern is not a regular expression of RE2, with lookaheads only behind a "
                 "leading ^: " +
                     selector.error().context);
}

Subject subject_declared_with(const Bytes& arguments) {
    const amqp::Table table = amqp::read_table(arguments);
    const amqp::Field* type = find_field(table, "x-queue-type");
    return type && type->value.view() == "quorum" ? Subject::QuorumQueue : Subject::ClassicQueue;
}

bool suits(const Policy& policy, Subject subject) {
    const Target own = subject == Subject::Exchange       ? Target::Exchanges
                       : subject == Subject::ClassicQueue ? Target::ClassicQueues
                       : subject == Subject::QuorumQueue  ? Target::QuorumQueues
                                                          : Target::Queues;
    const bool is_named = policy.target == Target::All || policy.target == own;
    if (subject == Subject::Exchange) return is_named;
    if (!is_named && policy.target != Target::Queues) return false;
    const uint8_t types = subject == Subject::ClassicQueue  ? kOfClassic
                          : subject == Subject::QuorumQueue ? kOfQuorum
                                                            : kOfBoth;
    return std::ranges::all_of(amqp::read_table(policy.definition), [types](const auto& field) {
        const PolicyKey* key = policy_key_of(field);
        return key && (key->traits & types) != 0;
    });
}

// Of two limits the lower one holds. For any other key, the operator's value does.
Bytes merged_definitions(const Bytes& of_policy, const Bytes& of_operator) {
    amqp::Table merged = amqp::read_table(of_policy);
    for (const amqp::Field& field : amqp::read_table(of_operator)) {
        const std::string_view key = field.name.view();
        const bool is_limit = field.integer() && key != "queue-version" && key != "ha-params" &&
                              key != "target-group-size";
        if (!is_limit || static_cast<uint64_t>(*field.integer()) <= limit_in(merged, key))
            set_field(merged, field);
    }
    return amqp::write_table(merged);
}

Governed governed_by(Applied applied, Subject subject, const Settings& own,
                     const Bytes& arguments) {
    const amqp::Table definition = amqp::read_table(applied.definition);
    Governed governed{std::move(applied), own};
    Settings& settings = governed.settings;
    settings.max_length = std::min(own.max_length, limit_in(definition, "max-length"));
    settings.max_bytes = std::min(own.max_bytes, limit_in(definition, "max-length-bytes"));
    settings.max_age_ms = std::min(own.max_age_ms, limit_in(definition, "message-ttl", kTimeMsMax));
    settings.unused_ms = std::min(own.unused_ms, limit_in(definition, "expires", kTimeMsMax));
    if (const uint64_t returns = limit_in(definition, "delivery-limit"); returns != kNone)
        settings.attempts = std::min(own.attempts, returns + 1);
    // In RabbitMQ, the argument wins for a classic queue, and the policy for a quorum queue.
    if (const amqp::Field* overflow = find_field(definition, "overflow");
        overflow && (!own.has_chosen_overflow || subject == Subject::QuorumQueue))
        settings.overflow = overflow_named(overflow->value.view()).value_or(own.overflow);
    govern_dead_letters(settings, definition);

    const amqp::Table own_arguments = amqp::read_table(arguments);
    const amqp::Field* strategy = find_field(own_arguments, "x-dead-letter-strategy");
    if (!strategy || !strategy->is_text())
        strategy = find_field(definition, "dead-letter-strategy");
    governed.keeps_dead_letters = strategy && strategy->value.view() == "at-least-once";
    const uint64_t timeout_ms =
        std::min(ack_timeout_ms_of(arguments).value_or(std::nullopt).value_or(kNone),
                 limit_in(definition, "consumer-timeout"));
    if (timeout_ms != kNone) governed.ack_timeout_ms = std::min(timeout_ms, kTimeMsMax);
    return governed;
}

std::optional<Bytes> alternate_in(const Applied& applied) {
    const amqp::Table definition = amqp::read_table(applied.definition);
    const amqp::Field* field = find_field(definition, "alternate-exchange");
    return field ? std::optional(field->value) : std::nullopt;
}

}  // namespace asterias::queue
