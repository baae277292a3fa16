// edge/application/small_data.h: what the restore of an application gives a node to write.
// Threading: plain data.
#pragma once

#include "facet/file/settings.h"
#include "facet/mqtt/calls.h"
#include "facet/zookeeper/tree.h"

namespace asterias::edge_application {

struct SmallData {
    struct EtcdKey {
        Bytes key{}, value{};
        WIRE_FIELDS(key, value)
    };
    struct Bucket {
        file::Bucket shown{};
        file::Versioning versioning{};
        file::Settings settings{};
        file::EventRules events{};
        WIRE_FIELDS(shown, versioning, settings, events)
    };
    std::vector<EtcdKey> etcd_keys{};
    std::vector<mqtt::Message> retained{};
    std::vector<Bucket> buckets{};
    zookeeper::SavedZnodes znodes{};
    WIRE_FIELDS(etcd_keys, retained, buckets, znodes)
};

}  // namespace asterias::edge_application
