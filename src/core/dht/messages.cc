#include "core/dht/messages.h"

#include "core/peer/peer.h"

namespace asterias::dht {
namespace {

bool is_valid(const Value& value) {
    return value.bytes.size() <= kValueLengthMax && value.version.count <= kVersionMax &&
           value.life_ms <= value.kept_ms && value.kept_ms <= kLifeMsMax;
}
bool is_valid(const Find& find) {
    return find.wanted <= Wanted::Providers && find.key.size() <= kKeyLengthMax;
}
bool is_valid(const Found& found) {
    return found.contacts.size() <= kCopies && found.providers.size() <= kProvidersMax &&
           is_valid(found.value);
}
bool is_valid(const Store& store) {
    return store.key.size() <= kKeyLengthMax && store.value.version.count != 0 &&
           is_valid(store.value);
}
bool is_valid(const Provide& provide) { return provide.holding <= Holding::Whole; }
bool is_valid(const Stored&) { return true; }

}  // namespace

Bytes encode(const Message& message) { return peer::encode(message); }

std::optional<Message> decode(const Bytes& bytes) {
    auto message = peer::decode<Message>(bytes);
    if (message && !std::visit([](const auto& body) { return is_valid(body); }, *message))
        message.reset();
    return message;
}

}  // namespace asterias::dht
