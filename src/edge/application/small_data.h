// edge/application/small_data.h: what the restore of an application gives a node to write.
// Threading: plain data.
#pragma once

#include "facet/consumer/calls.h"
#include "facet/file/reinstating.h"
#include "facet/file/settings.h"
#include "facet/mqtt/calls.h"
#include "facet/topic/calls.h"
#include "facet/zookeeper/tree.h"

namespace asterias::edge_application {

// The service and the ID of an instance that exists while the application is partly restored.
inline std::string restore_mark_of(const std::string& name) { return "asterias-restore-" + name; }

// These decide which records a topic deletes, so a restored topic keeps their values, even if it
// had them from the defaults of its cluster.
inline constexpr std::string_view kRetentionSettings[] = {
    "cleanup.policy",        "delete.retention.ms", "message.timestamp.type",
    "min.compaction.lag.ms", "retention.bytes",     "retention.ms"};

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
    // A closed topic is created or emptied. Another one opens the closed topic of its name.
    struct Topic {
        topic::Topic wanted{};
        std::string cursor{};  // at which its capture goes on, or empty for the present
        WIRE_FIELDS(wanted, cursor)
    };
    // What the memcached port keeps beside a key, which an RDB file cannot hold.
    struct Memo {
        uint8_t database = 0, marks = 0;  // the former as the application numbers it
        uint32_t flags = 0;
        Bytes key{};
        WIRE_FIELDS(database, marks, flags, key)
    };
    std::vector<Memo> memos{};
    std::vector<EtcdKey> etcd_keys{};
    std::vector<mqtt::Message> retained{};
    std::vector<Bucket> buckets{};
    zookeeper::SavedZnodes znodes{};
    file::Reinstate versions{};
    std::vector<Topic> topics{};
    // Each has one offset. Its topic ID is 0 if the topic is the application's.
    std::vector<consumer::Commit> offsets{};
    WIRE_FIELDS(etcd_keys, retained, buckets, znodes, versions, topics, offsets, memos)
};

}  // namespace asterias::edge_application
