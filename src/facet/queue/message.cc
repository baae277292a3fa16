#include "facet/queue/message.h"

namespace asterias::queue {
namespace {

using amqp::Field, amqp::Property;

void add_death(amqp::Table& headers, const std::string& prefix, const Death& death) {
    set_field(headers, Field::of_text(prefix + "queue", death.queue.view()));
    set_field(headers, Field::of_text(prefix + "reason", name_of(death.reason)));
    set_field(headers, Field::of_text(prefix + "exchange", death.exchange.view()));
}

Field death_field(const Death& death, const std::optional<Bytes>& expiration,
                  std::span<const Bytes> copies) {
    amqp::Table keys{{{}, 'S', death.routing_key}};
    for (const Bytes& key : copies)
        keys.push_back({{}, 'S', key});
    amqp::Table table{Field::of_integer("count", static_cast<int64_t>(death.count)),
                      Field::of_integer("time", death.wall_ms / 1000, 'T'),
                      {Bytes::literal("routing-keys"), 'A', amqp::write_array(keys)}};
    add_death(table, "", death);
    if (death.is_first && expiration)
        table.push_back(Field::of_text("original-expiration", expiration->view()));
    return {{}, 'F', amqp::write_table(table)};
}

// How much of a message's history the header x-death has.
enum class History : uint8_t { Whole, WithoutCopies, Latest };

Bytes with_history(amqp::Properties properties, const Message& message, History shown) {
    amqp::Table headers = properties.headers(), deaths;
    if (message.deliveries > 1)
        set_field(headers, Field::of_integer("x-delivery-count",
                                             static_cast<int64_t>(message.deliveries - 1)));
    for (const Death& death : message.deaths) {
        // The CC keys are listed once, so that the headers of a message cannot multiply.
        const bool has_copies = death.is_first && shown == History::Whole;
        if (deaths.empty() || shown != History::Latest)
            deaths.push_back(
                death_field(death, properties[Property::Expiration],
                            has_copies ? keys_in(headers, "CC") : std::vector<Bytes>()));
        if (death.is_first) add_death(headers, "x-first-death-", death);
    }
    if (!deaths.empty()) {
        add_death(headers, "x-last-death-", message.deaths.front());
        set_field(headers, {Bytes::literal("x-death"), 'A', amqp::write_array(deaths)});
        properties[Property::Expiration].reset();
    }
    properties[Property::Headers] = amqp::write_table(headers);
    return properties.write();
}

}  // namespace

std::string_view name_of(Reason reason) {
    return reason == Reason::Rejected     ? "rejected"
           : reason == Reason::Expired    ? "expired"
           : reason == Reason::Overflowed ? "maxlen"
                                          : "delivery_limit";
}

size_t Message::bytes_expected() const {
    size_t bytes = 80 + exchange.size() + routing_key.size() + content.bytes();
    for (const Death& death : deaths)
        bytes += 24 + death.queue.size() + death.exchange.size() + death.routing_key.size();
    return bytes;
}

std::vector<Bytes> keys_in(const amqp::Table& headers, std::string_view name) {
    std::vector<Bytes> keys;
    if (const Field* field = find_field(headers, name); field && field->type == 'A')
        for (const Field& key : amqp::read_array(field->value))
            if (key.is_text() && key.value.size() <= amqp::kShortTextBytesMax)
                keys.push_back(key.value);
    return keys;
}

Bytes delivered_properties(const Message& message, size_t bytes_max) {
    const Bytes& original = message.content.properties;
    if (message.deaths.empty() && message.deliveries <= 1) return original;
    const auto properties = amqp::Properties::read(original);
    if (!properties) return original;
    for (const History shown : {History::Whole, History::WithoutCopies, History::Latest}) {
        Bytes written = with_history(*properties, message, shown);
        // If the publisher's properties exceed the frame by themselves, nothing would be gained.
        if (written.size() <= bytes_max || original.size() > bytes_max) return written;
    }
    return original;
}

}  // namespace asterias::queue
