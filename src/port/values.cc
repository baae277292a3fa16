#include "port/values.h"

#include <algorithm>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "base/checksum/crc32c.h"

namespace asterias::port {
namespace {

constexpr size_t kSizeBytes = 4;
constexpr size_t kDamagedValuesMax = 16'384;

}  // namespace

Bytes fingerprint_of(std::string_view value) {
    std::string checksums;
    for (size_t at = 0; at < value.size(); at += kValueBlockBytes) {
        const uint32_t checksum = crc32c(value.substr(at, kValueBlockBytes));
        for (int shift = 0; shift < 32; shift += 8)
            checksums += static_cast<char>(checksum >> shift);
    }
    return fingerprint_of(value.size(), checksums);
}

Bytes fingerprint_of(size_t bytes, std::string_view checksums) {
    return Bytes::copy(big_endian(bytes).substr(8 - kSizeBytes).append(checksums));
}

size_t bytes_named_by(const Bytes& fingerprint) {
    if (fingerprint.size() < kSizeBytes) return 0;
    const size_t bytes = from_big_endian(fingerprint.view().substr(0, kSizeBytes));
    const size_t blocks = (bytes + kValueBlockBytes - 1) / kValueBlockBytes;
    return bytes <= kNamedBytesMax && fingerprint.size() == kSizeBytes + 4 * blocks ? bytes : 0;
}

Bytes checksums_in(const Bytes& fingerprint) { return fingerprint.suffix(kSizeBytes); }

bool has_name(const NamedRows& rows, std::string_view key, const Bytes& fingerprint) {
    const auto found =
        std::ranges::lower_bound(rows, key, {}, [](const NamedRow& row) { return row.key.view(); });
    return found != rows.end() && found->key.view() == key && found->value == fingerprint;
}

Error DamagedValues::note(const Bytes& key, Bytes fingerprint, const std::string& reason) {
    const std::string label = to_hex(key.view());
    if (names_.size() >= kDamagedValuesMax && !names_.contains(label))
        names_.erase(std::prev(names_.end()));
    names_[label] = {Bytes::copy(key.view()), fingerprint.compact(), NamedRow::Form::Damaged};
    return {Errc::Unavailable, reason + ", for the key " + label};
}

void DamagedValues::forget(const Bytes& key, const Bytes& fingerprint) {
    if (has(key, fingerprint)) names_.erase(to_hex(key.view()));
}

bool DamagedValues::has(const Bytes& key, const Bytes& fingerprint) const {
    if (names_.empty()) return false;
    const auto found = names_.find(to_hex(key.view()));
    return found != names_.end() && found->second.value == fingerprint;
}

std::optional<NamedRow> DamagedValues::find(const Error& error) const {
    const auto found = names_.find(error.context.substr(error.context.rfind(' ') + 1));
    if (found == names_.end()) return std::nullopt;
    return found->second;
}

NamedRows DamagedValues::within(const Span& span, size_t count_max) const {
    NamedRows found;
    if (names_.empty()) return found;
    for (auto next = names_.lower_bound(to_hex(span.from.view()));
         next != names_.end() && next->second.key < span.to && found.size() < count_max; ++next)
        found.push_back(next->second);
    return found;
}

}  // namespace asterias::port
