#include "facet/etcd/directory.h"

#include "base/check.h"

namespace asterias::etcd {
namespace {

// A call reads only kv::kInlineRecordMost of a record. Nodes that were removed long ago give way.
constexpr size_t kListedNodesMost = 512;

}  // namespace

Directory read_directory(kv::Run& run) {
    const kv::Record* record = run.live(0);
    auto directory = decode<Directory>(record ? record->value : Bytes());
    CHECK(directory.has_value(), "the directory of etcd ports can be decoded");
    return std::move(*directory);
}

Directory announce(kv::Run& run, const Announcement& announcement) {
    Directory directory = read_directory(run);
    if (directory.secret.empty()) directory.secret = announcement.secret;
    std::erase_if(directory.nodes, [&](const auto& one) { return one.node == announcement.node; });
    if (directory.nodes.size() == kListedNodesMost) directory.nodes.erase(directory.nodes.begin());
    directory.nodes.push_back({announcement.node, announcement.port});
    kv::Record record;
    record.value = encode(directory);
    run.put(run.keys[0], std::move(record));
    return directory;
}

}  // namespace asterias::etcd
