// facet/consumer/epochs/epochs_test_bench.h: the group "g", and a gateway that knows the topics.
#pragma once

#include <map>

#include "facet/consumer/consumer_test_bench.h"
#include "facet/consumer/epochs/calls.h"
#include "facet/consumer/epochs/embedded.h"

namespace asterias::consumer::epochs {

struct EpochBench : Bench {
    std::map<std::string, Topic> topics;
    uint64_t list_version = 1;

    // With 0 partitions, the topic does not exist.
    void set_topic(const std::string& name, uint64_t id, int32_t partitions) {
        topics[name] = {name, id, partitions};
        ++list_version;
    }
    Topics all_topics() const {
        Topics all;
        all.reserve(topics.size());
        for (const auto& [name, topic] : topics)
            all.push_back(topic);
        return all;
    }

    // Answers the store's questions. A pattern matches the names that begin with it.
    Answer<Pulse> send(Beat beat) {
        beat.list_version = list_version;
        for (;;) {
            auto pulse = call(beat);
            if (!pulse || !pulse->is_question()) return pulse;
            if (pulse->wanted_topics) {
                beat.topics = Topics();
                for (const std::string& name : *pulse->wanted_topics)
                    beat.topics->push_back(topics.contains(name) ? topics[name] : Topic{name});
                continue;
            }
            beat.matches = Names();
            for (const auto& [name, topic] : topics)
                if (topic.partitions > 0 && name.starts_with(pulse->wanted_pattern))
                    beat.matches->push_back(name);
        }
    }
    Description described() { return call(Inspect{"g"}).value(); }
    bool end_session(const std::string& id) { return expire(key_of(Table::Member, "g", id)); }
    bool end_deadline(const std::string& id) { return expire(key_of(Table::Deadline, "g", id)); }

    Join classic_join(Sender sender, const Names& names, const Partitions& owned = {}) const {
        const Topics all = all_topics();
        const std::string partitions = write_assignment(TopicNames(all).of(owned)).str();
        std::string metadata = write_subscription(names).str();
        metadata[1] = 1;  // the version that has the owned partitions
        metadata += partitions.substr(2, partitions.size() - 6);
        return join_of(std::move(sender), {{"range", Bytes::copy(metadata)}});
    }
    Partitions partitions_of_share(const Bytes& share) const {
        return with_ids(read_assignment(share).value().partitions, all_topics());
    }
};

}  // namespace asterias::consumer::epochs
