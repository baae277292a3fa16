#include "facet/consumer/epochs/embedded.h"

#include "base/big_endian.h"
#include "wire/big_endian_reader.h"

namespace asterias::consumer::epochs {
namespace {

constexpr uint32_t kNullLength = UINT32_MAX;

// A null array or null bytes count as empty.
size_t read_length(wire::BigEndianReader& in) {
    const uint32_t length = in.u32();
    return length == kNullLength ? 0 : length;
}

NamedPartitions read_partitions(wire::BigEndianReader& in) {
    NamedPartitions all;
    for (size_t topics = read_length(in); topics > 0 && in.ok(); --topics) {
        std::vector<int32_t>& indexes = all[in.raw(in.u16()).str()];
        for (size_t left = read_length(in); left > 0 && in.ok(); --left)
            indexes.push_back(static_cast<int32_t>(in.u32()));
    }
    return all;
}

// Returns the version 0 and the length of the array that follows it.
std::string embedded_head(size_t topics) { return big_endian(0, 2) + big_endian(topics, 4); }

}  // namespace

std::optional<EmbeddedSubscription> read_subscription(const Bytes& bytes) {
    wire::BigEndianReader in(bytes);
    EmbeddedSubscription subscription;
    const uint16_t version = in.u16();
    for (size_t left = read_length(in); left > 0 && in.ok(); --left)
        subscription.names.push_back(in.raw(in.u16()).str());
    in.raw(read_length(in));
    // Some clients send the version 1 without its field.
    if (version >= 1 && !in.at_end()) subscription.owned = read_partitions(in);
    if (!in.ok()) return std::nullopt;
    make_set(subscription.names);
    return subscription;
}

std::optional<EmbeddedAssignment> read_assignment(const Bytes& bytes) {
    EmbeddedAssignment assignment;
    if (bytes.empty()) return assignment;
    wire::BigEndianReader in(bytes);
    in.u16();
    assignment.partitions = read_partitions(in);
    assignment.has_user_data = read_length(in) > 0;
    if (!in.ok()) return std::nullopt;
    return assignment;
}

Bytes write_subscription(const Names& names) {
    std::string out = embedded_head(names.size());
    for (const std::string& name : names)
        out += big_endian(name.size(), 2) + name;
    return Bytes::copy(out += big_endian(kNullLength, 4));
}

Bytes write_assignment(const NamedPartitions& partitions) {
    std::string out = embedded_head(partitions.size());
    for (const auto& [name, indexes] : partitions) {
        out += big_endian(name.size(), 2) + name + big_endian(indexes.size(), 4);
        for (const int32_t index : indexes)
            out += big_endian(index, 4);
    }
    return Bytes::copy(out += big_endian(kNullLength, 4));
}

Partitions with_ids(const NamedPartitions& partitions, const Topics& topics) {
    Partitions all;
    for (const auto& [name, indexes] : partitions)
        if (const Topic* topic = find_topic(topics, name))
            for (const int32_t index : indexes)
                if (index >= 0 && index < topic->partitions) all.push_back({topic->id, index});
    make_set(all);
    return all;
}

TopicNames::TopicNames(const Topics& topics) {
    for (const Topic& topic : topics)
        names_[topic.id] = &topic.name;
}

NamedPartitions TopicNames::of(const Partitions& partitions) const {
    NamedPartitions all;
    for (const auto& [topic_id, index] : partitions)
        if (const auto name = names_.find(topic_id); name != names_.end())
            all[*name->second].push_back(index);
    return all;
}

}  // namespace asterias::consumer::epochs
