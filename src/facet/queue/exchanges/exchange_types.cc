#include "facet/queue/exchanges/exchange_types.h"

#include <algorithm>
#include <bit>
#include <cmath>

#include "base/ascii.h"
#include "base/hash.h"

namespace asterias::queue {
namespace {

constexpr std::string_view kDelayHeader = "x-delay";

constexpr std::string_view kHashHeader = "hash-header", kHashProperty = "hash-property";

std::optional<amqp::Property> hashed_property_named(std::string_view name) {
    if (name == "message_id") return amqp::Property::MessageId;
    if (name == "correlation_id") return amqp::Property::CorrelationId;
    if (name == "timestamp") return amqp::Property::Timestamp;
    return std::nullopt;
}

// The finalizer of SplitMix64. A change of this function would move keys between queues.
uint64_t scrambled(uint64_t bits) {
    bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
    bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
    return bits ^ bits >> 31;
}

}  // namespace

// The plugin takes integers, texts and floating-point numbers. It routes a message at once if the
// delay is above 49 days, which is the limit of Erlang's timers. Here such a message waits.
uint64_t delay_ms_in(const amqp::Table& headers) {
    const amqp::Field* field = find_field(headers, kDelayHeader);
    if (!field) return 0;
    amqp::Reader in(field->value);
    const auto whole =
        field->is_text() ? to_number<int64_t>(field->value.view()) : field->integer();
    const double ms = whole                ? static_cast<double>(*whole)
                      : field->type == 'd' ? std::bit_cast<double>(in.u64())
                      : field->type == 'f' ? std::bit_cast<float>(in.u32())
                                           : 0;
    return ms >= 1 ? static_cast<uint64_t>(std::min(ms, static_cast<double>(kTimeMsMax))) : 0;
}

Bytes with_negated_delay(const Bytes& properties) {
    auto read = amqp::Properties::read(properties);
    if (!read) return properties;
    amqp::Table headers = read->headers();
    const auto delay_ms = static_cast<int64_t>(delay_ms_in(headers));
    amqp::Field negated = amqp::Field::of_integer(kDelayHeader, -delay_ms);
    // pika reads an integer of 64 bits as unsigned, so the shorter type is used where it fits.
    if (delay_ms <= INT32_MAX) negated = {negated.name, 'I', negated.value.suffix(4)};
    set_field(headers, std::move(negated));
    (*read)[amqp::Property::Headers] = amqp::write_table(headers);
    return read->write();
}

Definition queue_of_delays(const Name& exchange, uint64_t unique) {
    std::string local = "amq.delayed." + exchange.local;
    if (local.size() > kNameBytesMax) local = "amq.delayed-" + std::to_string(unique);
    return {.name = exchange.beside(local),
            .origin = Origin::Declared,
            .owner = Bytes::literal(kOwnerOfDelays),
            .settings = {.dead_letters = DeadLetters::ToExchange,
                         .dead_exchange = Bytes::copy(exchange.local)}};
}

Checked<> check_hash_arguments(const Bytes& arguments) {
    const amqp::Table table = amqp::read_table(arguments);
    const amqp::Field *header = find_field(table, kHashHeader),
                      *property = find_field(table, kHashProperty);
    if (header && property)
        return fault(Code::PreconditionFailed,
                     "hash-header and hash-property are mutually exclusive");
    if (header && !header->is_text())
        return fault(Code::PreconditionFailed, "hash-header takes the name of a header");
    if (property && !hashed_property_named(property->value.view()))
        return fault(Code::PreconditionFailed,
                     "hash-property takes message_id, correlation_id or timestamp");
    return {};
}

Checked<uint64_t> weight_of(const Bytes& key) {
    if (const auto weight = to_number(key.view()); weight && *weight > 0) return *weight;
    return fault(Code::PreconditionFailed,
                 "the key of a binding of a consistent-hash exchange is its weight, an integer "
                 "from 1");
}

// All messages that lack the header or the property have the same hash.
uint64_t hash_of_message(const Bytes& arguments, const Bytes& routing_key,
                         const std::function<const amqp::Properties&()>& properties) {
    const amqp::Table table = amqp::read_table(arguments);
    if (const amqp::Field* name = find_field(table, kHashHeader)) {
        const amqp::Table headers = properties().headers();
        const amqp::Field* header = find_field(headers, name->value.view());
        if (!header) return 0;
        const auto number = header->integer();  // clients choose different widths
        return number ? scrambled(static_cast<uint64_t>(*number))
                      : stable_hash(header->value.view());
    }
    if (const amqp::Field* name = find_field(table, kHashProperty))
        if (const auto property = hashed_property_named(name->value.view()))
            return stable_hash(properties()[*property].value_or(Bytes()).view());
    return stable_hash(routing_key.view());
}

size_t share_for(uint64_t hash, const std::vector<Share>& shares) {
    const auto score = [hash](const Share& share) {
        const uint64_t bits = scrambled(hash ^ scrambled(share.binding.destination));
        const double uniform = (static_cast<double>(bits >> 12) + 0.5) * 0x1p-52;
        return std::log(uniform) / share.weight;
    };
    size_t best = 0;
    double best_score = score(shares[0]);
    for (size_t i = 1; i < shares.size(); ++i)
        if (const double one = score(shares[i]); one > best_score) {
            best = i;
            best_score = one;
        }
    return best;
}

}  // namespace asterias::queue
