#include "sim/world/talkers/talker.h"

#include "port/sync.h"

namespace asterias::sim {

Roamer::Roamer(port::Shard& shard, std::vector<port::Address> doors,
               std::vector<std::string>& breaches, Prng prng)
    : breaches_(breaches), prng_(prng), shard_(shard), doors_(std::move(doors)), scope_(shard) {
    scope_.spawn("talker", run());
}

void Roamer::say(const std::string& text) {
    shard_.post([this, text] {
        if (connection_) connection_->out().append(text);
    });
}

port::Task<> Roamer::run() {
    while (true) {
        co_await port::sleep(shard_, milliseconds(static_cast<int64_t>(prng_.between(5, 40))));
        // A node that crashed says no word of it.
        const bool silent = heard_ + seconds(2) < shard_.clock().now();
        if (broken_ || (connection_ && silent)) connection_.reset();
        if (connection_) {
            step();
            continue;
        }
        const auto& door = doors_[prng_.below(doors_.size())];
        auto made = co_await shard_.net().connect(door, "", milliseconds(500));
        if (!made) continue;
        connection_ = std::move(*made);
        forget_input();
        broken_ = false;
        heard_ = shard_.clock().now();
        ++connections_;
        connection_->start(*this);
        begin();
    }
}

port::Consumed Roamer::on_data(const Bytes& available) {
    heard_ = shard_.clock().now();
    return {read(available), 0};
}

size_t Talker::read(const Bytes& available) {
    size_t at = 0;
    while (true) {
        auto outcome = parser_.next(available, at);
        if (const auto* value = std::get_if<resp::Value>(&outcome)) {
            take(*value);
            continue;
        }
        if (std::holds_alternative<resp::ProtocolError>(outcome))
            breaches_.emplace_back("bytes that are no RESP");
        return at;
    }
}

static const resp::Value kMissingField;

const resp::Value& field_of(const resp::Value& map, std::string_view name) {
    for (size_t i = 0; i + 1 < map.items.size(); i += 2)
        if (map.items[i].text.view() == name) return map.items[i + 1];
    return kMissingField;
}

const resp::Value& value_named(const resp::Value& map, std::string_view name) {
    const resp::Value& value = field_of(map, name);
    CHECK(&value != &kMissingField, "a reply has all its fields");
    return value;
}

}  // namespace asterias::sim
