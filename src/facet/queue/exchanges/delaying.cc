#include "facet/queue/exchanges/delaying.h"

#include <algorithm>
#include <bit>

#include "base/ascii.h"

namespace asterias::queue {
namespace {

constexpr std::string_view kDelayHeader = "x-delay";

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

}  // namespace asterias::queue
