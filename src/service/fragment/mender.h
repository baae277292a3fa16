// service/fragment/mender.h: the work on all stripes, which the leader of `system` does.
// 1. A walk over the rows rebuilds and moves fragments as it goes. It begins as soon as a node may
//    have lost some, and does not wait for the census.
// 2. The walk goes round from where the last one has stopped, also that of another mender.
// 3. In between, the blobs of each bucket are converted to its code.
// The mender keeps nothing that its successor needs, and two at a time do no harm.
// Threading: shard 0.
#pragma once

#include "facet/file/codes.h"
#include "service/fragment/census.h"

namespace asterias::fragment {

class Mender {
public:
    // The referenced objects outlive this one.
    Mender(node::ClusterServices& cluster, Stripes& stripes, CensusTaker& census);

    // Runs until the node closes.
    port::Task<> run();
    // Asks all nodes first.
    port::Task<Status> status(bool counts_anew);
    // Has no disks, and is empty unless this node mends.
    Status last_status() const;

private:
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
    };

    port::Task<Result<>> notice_codes();
    port::Task<> read_stamp();
    std::string reason_to_convert() const;
    port::Task<Result<>> mend();
    port::Task<Result<>> walk(Cursor from);
    port::Task<Result<>> act(GroupId group, std::vector<chunk::Row> rows,
                             std::optional<chunk::Code> wanted);
    port::Task<Result<>> carry_out(GroupId group, std::span<const Job> jobs);
    port::Task<Result<>> convert_some();
    port::Task<Result<>> convert(file::UsedBlob blob);

    node::ClusterServices& cluster_;
    node::ClusterAccess& access_;
    Stripes& stripes_;
    CensusTaker& census_;
    uint64_t stamp_ = 0;  // of the buckets' codes
    std::string mended_;  // the nodes and their epochs when the last complete walk began
    Instant mended_at_, next_walk_, next_conversion_, converted_at_;
    Duration busy_{};  // the time spent on jobs, and not on the search for them
    std::pair<Instant, uint64_t> progress_;  // a count, and the bytes that were mended since
    std::optional<Conversion> conversion_;
    std::string converted_;  // the reason of the last complete conversion
    std::optional<std::string> obstacle_;
    double seconds_per_byte_ = 1e-8;
};

}  // namespace asterias::fragment
