// tool/kafka/writer.h: compresses records into batches, and appends them to the cluster.
// 1. Several connections work in parallel, each on its own thread, while the caller reads on.
// 2. A partition has at most one command under way, so a repeated command cannot overtake another.
//
// Errors: those of Link; Conflict if a partition has records from elsewhere; kEndMoved.
// Threading: one thread calls a Writer.
#pragma once

#include <future>

#include "tool/kafka/job.h"
#include "tool/transfer/transfer_link.h"

namespace asterias::app::from_kafka {

// A partition does not end where the import left it, although all its records are imported ones.
// The cause is a restore, a late command of an import that was killed, or a second import.
inline constexpr Errc kEndMoved = Errc::Cancelled;

// What Kafka has in one partition between two offsets.
struct Chunk {
    Partition partition{};
    int64_t from = 0, to = 0;
    int64_t start = 0;  // the first offset of the partition in Kafka
    records::Codec codec = records::Codec::None;
    std::vector<records::Record> records{};
    std::vector<bool> has_append_time{};  // one for each record
};

// Returns an upper bound for the uncompressed size of the record in a batch.
size_t encoded_bytes(const records::Record& record);

struct ImportStep {
    Link::Command command;
    int64_t to = 0;  // the end of the partition afterwards
};
// Returns at least one command. Only a command with a single record has more than `bytes_max`.
std::vector<ImportStep> steps_of(const Chunk& chunk, const std::string& origin, size_t bytes_max);

class Writer {
public:
    Writer(std::vector<Link> links, std::string origin)
        : links_(std::move(links)), origin_(std::move(origin)) {}

    // Waits for the earlier chunks, and begins to write these. Requires: their partitions differ.
    Result<> write(std::vector<Chunk> chunks);
    // Waits until the cluster has stored all chunks.
    Result<> wait();

private:
    std::vector<Link> links_;
    const std::string origin_;
    std::vector<std::future<Result<>>> running_;  // is destroyed first, which joins the threads
};

}  // namespace asterias::app::from_kafka
