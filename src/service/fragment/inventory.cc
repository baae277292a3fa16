#include "service/fragment/inventory.h"

#include "base/big_endian.h"
#include "base/checksum/crc32c.h"

namespace asterias::fragment {
namespace {

constexpr std::string_view kInventoryMagic = "ASTINV1\n";
constexpr size_t kSumBytes = 4;

// Both paths lie on the way to one directory, unless a symbolic link has changed.
bool lies_above(const std::string& upper, const std::string& lower) {
    return !upper.empty() && upper != lower && lower.starts_with(upper == "/" ? "/" : upper + "/");
}

}  // namespace

Bytes seal(const Inventory& inventory) {
    const std::string body = std::string(kInventoryMagic) + members::encode(inventory).str();
    return Bytes::copy(body + big_endian(crc32c(body), kSumBytes));
}

std::optional<Inventory> inventory_in(const Bytes& stored) {
    if (stored.size() < kInventoryMagic.size() + kSumBytes) return std::nullopt;
    const Bytes body = stored.slice(0, stored.size() - kSumBytes);
    if (!body.view().starts_with(kInventoryMagic) ||
        crc32c(body.view()) != from_big_endian(stored.view().substr(body.size())))
        return std::nullopt;
    return members::decode<Inventory>(body.suffix(kInventoryMagic.size()));
}

std::optional<std::string> refusal_of(const port::Mount& mount,
                                      const std::vector<std::string>& foreign,
                                      const DiskRecord& record) {
    for (const std::string& expected : {record.mount, mount.intended})
        if (lies_above(mount.present, expected)) return "nothing is mounted at " + expected;
    for (const std::string& folder : foreign)
        if (std::ranges::count(record.foreign, folder) == 0)
            return "it has " + folder + " in the place of this node's folder";
    return std::nullopt;
}

}  // namespace asterias::fragment
