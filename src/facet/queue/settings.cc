#include "facet/queue/settings.h"

#include <algorithm>

#include "facet/queue/names.h"

namespace asterias::queue {
namespace {

using amqp::Field;

constexpr std::string_view kOverflowNames[] = {"drop-head", "reject-publish", "reject-publish-dlx"};

constexpr std::string_view kQueueArguments[] = {"x-message-ttl",
                                                "x-expires",
                                                "x-max-length",
                                                "x-max-length-bytes",
                                                "x-overflow",
                                                "x-max-priority",
                                                "x-dead-letter-exchange",
                                                "x-dead-letter-routing-key",
                                                "x-delivery-limit",
                                                "x-single-active-consumer"};
// Like RabbitMQ, we ignore unknown arguments. But these prefixes ask for streams or for the plugin
// that removes duplicates, and a client would rely on them.
constexpr std::string_view kUnkeptPromises[] = {"x-stream-", "x-max-age",
                                                "x-message-deduplication"};
// A further declaration of the queue may leave these out.
constexpr std::string_view kStrategy = "x-dead-letter-strategy", kAckTimeout = "x-consumer-timeout";
constexpr std::string_view kAtLeastOnce = "at-least-once";

std::unexpected<amqp::Fault> invalid(const Field& field, std::string_view expected) {
    return fault(Code::PreconditionFailed,
                 "invalid arg '" + field.name.str() + "': it takes " + std::string(expected));
}

Checked<> pass_over(const Field& field) {
    const std::string_view name = field.name.view();
    const auto is_asked = [name](std::string_view prefix) { return name.starts_with(prefix); };
    if (std::ranges::none_of(kUnkeptPromises, is_asked)) return {};
    return fault(Code::PreconditionFailed,
                 "the argument '" + field.name.str() + "' is not supported; leave it out");
}

Checked<uint64_t> number_of(const Field& field, int64_t least, uint64_t most) {
    const auto number = field.integer();
    if (number && *number >= least && static_cast<uint64_t>(*number) <= most) return *number;
    return invalid(field,
                   "an integer from " + std::to_string(least) + " to " + std::to_string(most));
}

Checked<Bytes> name_in(const Field& field) {
    if (field.is_text() && field.value.size() <= kNameBytesMax) return field.value;
    return invalid(field, "a text of at most 255 bytes");
}

Checked<> read_argument(const Field& field, Settings& settings) {
    const std::string_view name = field.name.view(), text = field.value.view();
    if (name == "x-message-ttl") {
        settings.max_age_ms = TRY(number_of(field, 0, kTimeMsMax));
    } else if (name == "x-expires") {
        settings.unused_ms = TRY(number_of(field, 1, kTimeMsMax));
    } else if (name == "x-max-length") {
        settings.max_length = TRY(number_of(field, 0, INT64_MAX));
    } else if (name == "x-max-length-bytes") {
        settings.max_bytes = TRY(number_of(field, 0, INT64_MAX));
    } else if (name == "x-max-priority") {
        settings.max_priority = static_cast<uint8_t>(TRY(number_of(field, 0, UINT8_MAX)));
    } else if (name == "x-delivery-limit") {
        if (field.integer() != -1) settings.attempts = TRY(number_of(field, 0, INT64_MAX)) + 1;
    } else if (name == "x-overflow") {
        const auto overflow = overflow_named(text);
        if (!overflow) return invalid(field, "drop-head, reject-publish or reject-publish-dlx");
        settings.overflow = *overflow;
        settings.has_chosen_overflow = true;
    } else if (name == "x-dead-letter-exchange") {
        settings.dead_exchange = TRY(name_in(field));
    } else if (name == "x-dead-letter-routing-key") {
        settings.dead_key = TRY(name_in(field));
    } else if (name == "x-single-active-consumer") {
        if (field.type != 't') return invalid(field, "true or false");
        settings.has_one_active = field.is_true();
    } else if (name == "x-queue-type") {
        if (text != "classic" && text != "quorum")
            return invalid(field, "classic or quorum; queues of the type stream are not supported");
    } else if (name == kStrategy) {
        if (text != kAtLeastOnce && text != "at-most-once")
            return invalid(field, "at-most-once or at-least-once");
    } else if (name == kAckTimeout) {
        TRY(number_of(field, 0, INT64_MAX));
    } else {
        return pass_over(field);
    }
    return {};
}

Checked<amqp::Table> arguments_in(const Bytes& arguments) {
    if (arguments.size() <= kArgumentsBytesMax) return amqp::read_table(arguments);
    return fault(Code::PreconditionFailed,
                 "arguments have at most 16384 bytes (queue-arguments-bytes-max)");
}

}  // namespace

std::string_view name_of(Overflow overflow) {
    return kOverflowNames[std::to_underlying(overflow) % std::size(kOverflowNames)];
}

std::optional<Overflow> overflow_named(std::string_view name) {
    const auto* found = std::ranges::find(kOverflowNames, name);
    if (found == std::end(kOverflowNames)) return std::nullopt;
    return static_cast<Overflow>(found - kOverflowNames);
}

Checked<Settings> settings_of(const Bytes& arguments) {
    Settings settings{.overflow = Overflow::DropHead, .max_priority = 0};
    amqp::Table table = TRY(arguments_in(arguments));
    std::erase_if(table, [](const Field& field) { return field.type == 'V'; });
    if (const Field* type = find_field(table, "x-queue-type");
        type && type->value.view() == "quorum")
        settings.max_priority = UINT8_MAX;
    for (const Field& field : table)
        TRY(read_argument(field, settings));
    const Field* key = find_field(table, "x-dead-letter-routing-key");
    const bool has_exchange = find_field(table, "x-dead-letter-exchange") != nullptr;
    if (key && !has_exchange) return invalid(*key, "effect only with x-dead-letter-exchange");
    settings.dead_letters = key            ? DeadLetters::ToKey
                            : has_exchange ? DeadLetters::ToExchange
                                           : DeadLetters::Nowhere;
    return settings;
}

Settings combined(Settings created, const Settings& declared) {
    if (!created.has_chosen_overflow &&
        (declared.has_chosen_overflow || (!created.has_limit() && declared.has_limit()))) {
        created.overflow = declared.overflow;
        created.has_chosen_overflow = declared.has_chosen_overflow;
    }
    for (const auto limit : {&Settings::attempts, &Settings::max_length, &Settings::max_bytes,
                             &Settings::max_age_ms, &Settings::unused_ms})
        if (created.*limit == kNone) created.*limit = declared.*limit;
    created.max_priority = declared.max_priority;
    created.has_one_active = declared.has_one_active;
    if (created.dead_letters == DeadLetters::Beside &&
        declared.dead_letters != DeadLetters::Nowhere) {
        created.dead_letters = declared.dead_letters;
        created.dead_exchange = declared.dead_exchange;
        created.dead_key = declared.dead_key;
    }
    return created;
}

std::optional<std::string> differing_argument(const Bytes& asked, const Bytes& stored) {
    if (asked == stored) return std::nullopt;
    const amqp::Table mine = amqp::read_table(asked), theirs = amqp::read_table(stored);
    std::vector<std::string_view> names(std::begin(kQueueArguments), std::end(kQueueArguments));
    if (keeps_dead_letters(asked)) names.push_back(kStrategy);
    if (ack_timeout_ms_of(asked).value_or(std::nullopt)) names.push_back(kAckTimeout);
    const Field absent;
    for (const std::string_view name : names) {
        const Field *one = find_field(mine, name), *other = find_field(theirs, name);
        if (!one) one = &absent;
        if (!other) other = &absent;
        if (!one->has_value_of(*other))
            return "'" + std::string(name) + "': received " + to_json(*one) + " but current is " +
                   to_json(*other);
    }
    return std::nullopt;
}

bool keeps_dead_letters(const Bytes& arguments) {
    const amqp::Table table = amqp::read_table(arguments);
    const Field* field = find_field(table, kStrategy);
    return field && field->value.view() == kAtLeastOnce;
}

Checked<std::optional<uint64_t>> ack_timeout_ms_of(const Bytes& arguments) {
    const amqp::Table table = amqp::read_table(arguments);
    const Field* field = find_field(table, kAckTimeout);
    if (!field || field->type == 'V') return std::nullopt;
    const uint64_t ms = TRY(number_of(*field, 0, INT64_MAX));
    return std::min(ms, kTimeMsMax);
}

Checked<std::optional<Bytes>> alternate_of(const Bytes& arguments) {
    std::optional<Bytes> alternate;
    for (const Field& field : TRY(arguments_in(arguments))) {
        if (field.name.view() != "alternate-exchange")
            TRY(pass_over(field));
        else if (field.type != 'V')
            alternate = TRY(name_in(field));
    }
    return alternate;
}

Checked<int64_t> consumer_priority_of(const Bytes& arguments) {
    int64_t priority = 0;
    for (const Field& field : TRY(arguments_in(arguments))) {
        if (field.name.view() == "x-priority") {
            priority = field.integer().value_or(INT64_MAX);
            if (!std::in_range<int32_t>(priority)) return invalid(field, "an integer of 32 bits");
        } else {
            TRY(pass_over(field));
        }
    }
    return priority;
}

}  // namespace asterias::queue
