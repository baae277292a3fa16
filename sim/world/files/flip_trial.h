// sim/world/files/flip_trial.h: flips bits in the rows of one replica, which then leads (`world
// trial=flips`). The data are files in the log and in fragments, copies that share chunks, topics
// with retention and compaction, and keys of each type.
// 1. Each round flips one bit in each group of one node, in a row of a kind that is drawn evenly.
// 2. Clients then read everything, and write and delete beside it. They may get wrong answers.
// 3. After a comparison and its repairs, every acknowledged byte must be there.
// No client writes a flipped key again, because that would copy it (docs/internals/weak-spots.md).
#pragma once

#include "edge/file/files.h"
#include "facet/topic/calls.h"
#include "sim/world/modes/trial.h"

namespace asterias::sim {

// The coroutines run on a node and end with its process. Their arguments outlive them.
class FlipTrial final : public Trial {
public:
    FlipTrial(Cluster& cluster, const WorldSpec& world) : Trial(cluster, world, seconds(1)) {}

private:
    using FileWork = port::Task<bool> (FlipTrial::*)(edge::Files&);
    using NodeWork = std::function<port::Task<bool>(node::Node&)>;

    node::KeyspaceChange creation() const override { return {}; }
    void step() override {}
    std::string conclude() override;
    bool is_result(std::string_view) const override { return is_flipped_; }

    // These repeat the work on running nodes until it returns true, and return false after `bound`.
    bool succeeds(Duration bound, FileWork work);
    bool succeeds(Duration bound, const NodeWork& work);
    bool repeat(Duration bound, const std::function<void(std::shared_ptr<bool> result)>& launch);

    std::string store_all();
    void flip_and_lead(uint32_t machine);
    void use_all();
    std::string check_all();

    port::Task<bool> make_buckets(edge::Files& files);
    port::Task<bool> change_files(edge::Files& files);
    port::Task<bool> read_files(edge::Files& files);
    void append(const topic::Topic& topic);
    std::string check_topic(const topic::Topic& topic);
    port::Task<> flip(node::Node& node, GroupId group);
    port::Task<bool> repair(node::Node& node);

    std::vector<GroupId> groups_;  // that get flipped bits
    bool is_flipped_ = false;
    uint64_t serial_ = 0;
    // The files that a node has acknowledged, and that no client has deleted.
    std::map<std::pair<std::string, std::string>, Bytes> files_;
    std::string unreadable_;  // a file that the last read has missed
    std::vector<topic::Topic> topics_;
    std::map<std::string, std::set<std::string>> records_;  // by topic; the key is the value, too
    std::vector<kv::Command> key_reads_;
    std::vector<kv::Reply> key_replies_;
};

}  // namespace asterias::sim
