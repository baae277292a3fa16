// tool/kafka/source.h: what the import asks of Kafka. It only reads, and joins no consumer group.
//
// Errors: Unavailable if Kafka has not answered for Job::timeout; Conflict if it refuses the login
// or a right, or no longer has a wanted record; InvalidArgument for a wrong property; Corrupt for a
// batch that cannot be decoded; Unsupported if librdkafka cannot be loaded.
// Threading: one thread. The Job must outlive the Source.
#pragma once

#include <functional>
#include <memory>

#include "tool/kafka/job.h"
#include "tool/kafka/login.h"

namespace asterias::app::from_kafka {

struct SourceSetting {
    std::string name, value;
    bool is_own = false;  // the setting was made for this topic
    // The broker calls the value its default. The operator may still have chosen it, because a
    // broker says so for a retention that comes from log.retention.hours.
    bool is_default = false;
    bool operator==(const SourceSetting&) const = default;
};
using SourceSettings = std::vector<SourceSetting>;

struct SourceTopic {
    std::vector<Range> partitions{};
    std::optional<SourceSettings> settings{};
};

struct Committed {
    int64_t offset = -1;
    std::string metadata{};
    bool operator==(const Committed&) const = default;
};
struct Subscription {
    std::string group, topic;
    auto operator<=>(const Subscription&) const = default;
};
using Offsets = std::map<Subscription, std::map<int32_t, Committed>>;

// The chosen topics and groups. The offsets were read before the ends of the partitions.
struct Survey {
    std::map<std::string, SourceTopic> topics{};
    Offsets offsets{};
};

class Source {
public:
    using WantsSettings = std::function<bool(const std::string& topic)>;

    // Adds to the properties what later clients need for their login.
    static Result<std::unique_ptr<Source>> open(Properties& properties, Job& job);
    virtual ~Source() = default;

    virtual const std::string& cluster_id() const = 0;
    // Adds the topics and groups that are not chosen to Job::left_out.
    virtual Result<Survey> survey(const WantsSettings& wants_settings) = 0;
    virtual Result<std::vector<Range>> ranges(const std::vector<Partition>& partitions) = 0;
    // Adds the ACLs and the quotas to Job::left_out.
    virtual void note_rights() = 0;
};

// Reads the committed records of many partitions at once, in bounded memory.
class Reader {
public:
    static constexpr int64_t kFromStart = -2;

    struct Event {
        const Partition* partition;  // valid until stop()
        records::Record record{};
        bool has_append_time = false;
        // If set, there is no record. The partition has no further records before record.offset,
        // where it ends or an open transaction begins.
        bool is_end = false;
    };

    static Result<std::unique_ptr<Reader>> open(const Properties& properties);
    virtual ~Reader() = default;

    // Each partition begins at its offset, or at kFromStart. Requires: none is being read.
    virtual Result<> start(const std::map<Partition, int64_t>& offsets) = 0;
    // Requires: the partition is being read.
    virtual void stop(const Partition& partition) = 0;
    // Returns nothing if no event arrives within `wait`.
    virtual Result<std::optional<Event>> next(Duration wait) = 0;
};

}  // namespace asterias::app::from_kafka
