#include "facet/chunk/stripe.h"

#include "base/ascii.h"
#include "base/big_endian.h"
#include "base/hash.h"
#include "core/store/record.h"

namespace asterias::chunk {
namespace {

// Bytes that end with their own CRC all have the same CRC. With a constant mask, a snapshot could
// therefore take an old stripe for the new one (port/values.h).
Bytes with_checksum_masked(const Bytes& stored) {
    std::string changed = stored.str();
    const size_t body = changed.size() - kChecksumBytes;
    const uint64_t mask = stable_hash(stored.view().substr(0, body)) | 1;
    for (size_t i = 0; i < kChecksumBytes; ++i)
        changed[body + i] = static_cast<char>(stored[body + i] ^ (mask >> (8 * i)));
    return Bytes::copy(changed);
}

}  // namespace

std::string text_of(Code code) {
    if (code.is_log()) return "log";
    if (code == kWholeCopies) return "copies";
    return std::to_string(code.data) + "+" + std::to_string(code.parity);
}

std::optional<Code> code_in(std::string_view text) {
    if (text == "log") return Code();
    if (text == "copies") return kWholeCopies;
    const size_t plus = text.find('+');
    if (plus == std::string_view::npos) return std::nullopt;
    const Code code{to_number<uint8_t>(text.substr(0, plus)).value_or(0),
                    to_number<uint8_t>(text.substr(plus + 1)).value_or(0)};
    if (code.data < 2 || code.parity == 0 || !code.is_valid()) return std::nullopt;
    return code;
}

bool Stripe::is_valid() const {
    const auto is_alone = [this](const Fragment& one) {
        return std::ranges::count(fragments, one.node, &Fragment::node) == 1;
    };
    return bytes > kChecksumBytes && bytes <= kStoredBytesMost && !code.is_log() &&
           code.is_valid() && !wanted.is_log() && wanted.is_valid() &&
           fragments.size() == code.width() && std::ranges::all_of(fragments, is_alone);
}

Bytes seal_stripe(ChunkAddress place, const Stripe& stripe) {
    BytesBuilder body;
    body.append(members::encode(stripe).view());
    return with_checksum_masked(seal(place, std::move(body)));
}

std::optional<Stripe> stripe_in(ChunkAddress place, const Bytes& stored) {
    if (stored.size() <= kChecksumBytes || stored.size() > kStripeBytesMost) return std::nullopt;
    auto stripe = unseal(place, with_checksum_masked(stored)).and_then(members::decode<Stripe>);
    return stripe && stripe->is_valid() ? stripe : std::nullopt;
}

bool is_garbled(ChunkAddress place, const Bytes& stored) {
    return stored.size() <= kStripeBytesMost && !unseal(place, stored) && !stripe_in(place, stored);
}

std::optional<ChunkAddress> address_in(Table table, std::string_view key) {
    if (key.size() != 1 + 2 * sizeof(uint64_t) || key[0] != std::to_underlying(table))
        return std::nullopt;
    return ChunkAddress{from_big_endian(key.substr(1, 8)), from_big_endian(key.substr(9))};
}

std::optional<ChunkAddress> address_in_row(Table table, std::string_view key) {
    if (key.size() <= kv::kElementPrefixBytes || key[0] != static_cast<char>(kv::Space::Elements))
        return std::nullopt;
    return address_in(table, key.substr(kv::kElementPrefixBytes));
}

size_t whole_bytes(std::string_view key, const Bytes& value) {
    const auto place = address_in_row(Table::Chunk, key);
    const auto stripe = place ? stripe_in(*place, value) : std::nullopt;
    return stripe ? stripe->bytes : value.size();
}

Verdict verdict_on(const Fragment& fragment, const std::optional<Row>& row, bool is_closed) {
    if (!row) return is_closed ? Verdict::Dead : Verdict::Awaited;
    if (!row->is_readable()) return Verdict::Unreadable;
    if (row->stripe && std::ranges::count(row->stripe->fragments, fragment) > 0)
        return Verdict::Named;
    return fragment.generation > row->generation ? Verdict::Offered : Verdict::Dead;
}

}  // namespace asterias::chunk
