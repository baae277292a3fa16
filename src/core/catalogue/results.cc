#include "core/catalogue/results.h"

#include <algorithm>

#include "core/catalogue/catalogue.h"

namespace asterias::catalogue {
namespace {

// Empty if no keyspace can have that name. The first key is enough: a command runs in a new
// keyspace only if all its keys belong there.
std::string_view name_of_keys(const kv::Command& command) {
    const Bytes* first = nullptr;
    command.for_each_key([&first](const Bytes& key) { first = first != nullptr ? first : &key; });
    if (first == nullptr) return {};
    return prefix_of(first->view().substr(0, kNameBytesMax + 1)).value_or("");
}

}  // namespace

void store_result(const Boundary& boundary, const kv::Command& command, kv::RequestResult result,
                  kv::Level level, std::vector<kv::Write>& writes) {
    const std::string_view name = name_of_keys(command);
    // A numbered result also stands for the earlier requests of its client, on whichever keys.
    if (result.deadline_ms != 0 && level >= kv::Level::Overtaking && command.keyspace == kDefault)
        result.prefix = Bytes::copy(name);
    const std::string_view client = command.request.client.view();
    const Bytes stored = kv::encode(result);
    if (std::ranges::binary_search(boundary.tracked, name))
        writes.push_back(
            {Bytes::copy(tracked_prefix(command.keyspace, name).str().append(client)), stored});
    writes.push_back({kv::request_key(command.keyspace, client), stored});
}

bool may_concern(std::string_view name, const Bytes& stored) {
    const auto result = kv::decode_request_result(stored);
    if (!result) return true;
    const std::optional<Bytes>& prefix = result->prefix;
    return !prefix || prefix->view() == name;
}

Bytes tracked_prefix(KeyspaceId keyspace, std::string_view name) {
    BytesBuilder out(name.size() + 6);
    out.push_back(static_cast<uint8_t>(kv::Space::Tracked));
    kv::append_big_endian(out, keyspace.value, 4);
    out.append(name);
    out.push_back(':');
    return out.take();
}

}  // namespace asterias::catalogue
