#include "facet/topic/joining.h"

#include "facet/topic/producers.h"

namespace asterias::topic {
namespace {

// Only batches of so few records are decoded, and only so many items are searched for them.
constexpr int32_t kTinyRecordsMost = 4;
constexpr size_t kJoinedBytesMost = 16 * 1024, kJoinedItemsMost = 64;

// Returns the number of records of a batch that may be joined, or else 0.
int32_t tiny_count(const Bytes& batch) {
    const records::Head head = records::read_head(batch.view()).value();
    const bool is_plain = head.producer.id < 0 && head.codec == records::Codec::None;
    return is_plain && !head.has_append_time && head.count <= kTinyRecordsMost ? head.count : 0;
}

// A batch stores each time as the distance from its first one. Some clients misread a long
// distance, or one from kNoTime. So batches are joined only within a period of 18 hours.
int64_t period_of(const Bytes& batch) {
    return records::read_head(batch.view()).value().base_timestamp >> 26;
}

// Returns the item `first`, and the following ones for its partition that can be joined with it.
std::vector<size_t> joinable_from(size_t first, const Appended& request,
                                  std::span<const Bytes> batches) {
    std::vector<size_t> run;
    const size_t end = std::min(batches.size(), first + kJoinedItemsMost);
    for (size_t i = first, bytes = 0; i < end; ++i) {
        if (request.items[i].partition != request.items[first].partition) continue;
        if (tiny_count(batches[i]) == 0 || (bytes += batches[i].size()) > kJoinedBytesMost) break;
        if (period_of(batches[i]) != period_of(batches[first])) break;
        run.push_back(i);
    }
    return run;
}

std::optional<records::Valid> joined(const std::vector<size_t>& run,
                                     std::span<const Bytes> batches) {
    std::vector<records::Record> all;
    all.reserve(run.size());
    const auto keep = [&all](const records::Record& record) { return all.push_back(record), true; };
    for (const size_t i : run)
        if (!records::for_each_record(batches[i], keep)) return std::nullopt;
    return records::build(all);
}

}  // namespace

// If the partition refuses the joined batch, each of its parts gets its own answer.
Positions append_all(Logs& logs, const Appended& request, std::span<const Bytes> batches) {
    Positions answer{std::vector(batches.size(), Position{Refusal::UnknownPartition})};
    for (size_t i = 0, alone_until = 0; i < batches.size(); ++i) {
        if (answer.partitions[i].refusal == Refusal::None) continue;
        Log* log = logs.find(request.items[i].partition);
        if (!log) continue;
        if (i >= alone_until && batches.size() > 1) {
            const std::vector<size_t> run = joinable_from(i, request, batches);
            const auto whole = run.size() > 1 ? joined(run, batches) : std::nullopt;
            Position position{Refusal::TooLarge};
            if (whole)
                position = append(*log, whole->bytes, whole->has_keyless, request.may_overtake);
            if (position.refusal == Refusal::None) {
                for (const size_t part : run) {
                    answer.partitions[part] = position;
                    position.offset += tiny_count(batches[part]);
                }
                continue;
            }
            if (run.size() > 1) alone_until = run.back() + 1;
        }
        answer.partitions[i] =
            append(*log, batches[i], request.items[i].has_keyless, request.may_overtake);
    }
    return answer;
}

}  // namespace asterias::topic
