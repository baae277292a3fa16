// service/fragment/mender.h: the work on all stripes, which the leader of `system` does.
// 1. A census asks the nodes for each fragment that a stripe names. It is taken when a node or a
//    disk has changed. After changes of files, it gets a twentieth of the time.
// 2. A second pass rebuilds and moves what the census has found.
// 3. In between, the blobs of each bucket are converted to its code.
// 4. A node that leaves is marked as vacated when a census has found no stripe that names it.
// The mender keeps nothing that its successor needs, and two at a time do no harm.
// Threading: shard 0.
#pragma once

#include "facet/file/codes.h"
#include "service/fragment/status.h"
#include "service/fragment/stripes.h"

namespace asterias::node {
class ClusterServices;
}  // namespace asterias::node

namespace asterias::fragment {

class Mender {
public:
    // The referenced objects outlive this one.
    Mender(node::ClusterServices& cluster, Stripes& stripes);

    // Runs until the node closes.
    port::Task<> run();
    // Asks all nodes first.
    port::Task<Status> status(bool counts_anew);
    // Has no disks, and is empty unless this node mends.
    Status last_status() const;

private:
    // The cluster at one look.
    struct Sight {
        Instant at{};
        Holders holders{};
        std::vector<DiskReport> disks{};
        uint64_t generation = 0;
        bool is_agreed = true;  // no node that answers writes by an older catalogue
        // Each of these changes when there is a reason for some work.
        std::string nodes{};        // to plan anew
        std::string losses{};       // to count at once
        std::string conversions{};  // to convert
        uint64_t changes = 0;       // to count some time
    };
    struct Job;
    struct Tally {
        Census census{};
        std::set<NodeId> named{};
        uint8_t parity = UINT8_MAX;  // the least of any stripe

        void add(const Job& job);
    };
    struct Conversion {
        std::string reason{};
        Instant began{};
        std::optional<file::BlobCursor> next = file::BlobCursor();
        std::deque<file::UsedBlob> blobs{};
        // Shared blobs wait for the end of the walk. It takes those with IDs in this range.
        std::map<uint64_t, file::UsedBlob> shared{};
        uint64_t shared_from = 0, shared_until = UINT64_MAX;
        bool has_failed = false, has_worked = false;

        void take(const file::UsedBlob& blob);
    };
    struct Job {
        chunk::Row row;
        Plan plan;
        chunk::Code wanted;
        std::vector<bool> is_there;  // for each fragment
    };

    port::Task<Result<>> notice_codes();
    port::Task<Sight> look();
    port::Task<Result<>> look_again();
    port::Task<Result<>> mend();
    port::Task<Result<Tally>> pass(bool acts);
    port::Task<Result<std::vector<Job>>> plan(GroupId group, std::vector<chunk::Row> rows,
                                              std::optional<chunk::Code> wanted);
    port::Task<Result<>> act(GroupId group, std::vector<Job> jobs);
    port::Task<Result<>> record(Tally tally, Sight sight);
    port::Task<Result<>> convert_some();
    port::Task<Result<>> convert(file::UsedBlob blob);

    node::ClusterServices& cluster_;
    node::ClusterAccess& access_;
    Stripes& stripes_;
    std::map<NodeId, Instant> down_since_;
    uint64_t orders_to_count_ = 0, stamp_ = 0;
    Sight sight_, counted_;
    Census census_;
    Instant next_count_, next_conversion_, converted_at_;
    std::optional<Conversion> conversion_;
    std::string converted_;  // the reason of the last complete conversion
    std::optional<std::string> obstacle_;
    double seconds_per_byte_ = 1e-8;
};

}  // namespace asterias::fragment
