#include "facet/topic/reading.h"

#include <queue>
#include <set>

#include "base/check.h"

namespace asterias::topic {
namespace {

constexpr size_t kBatchesOfPartition = 2048, kBatchesOfFetch = 16'384;
// Larger batches are read one by one, which keeps them out of the leader's cache.
constexpr uint64_t kScannedBatchBytesMax = 16 * 1024;
// A Look starts no further search after it has scanned kSearchBytesMax bytes.
constexpr uint64_t kSearchBytesMax = 64 * 1024 * 1024, kWorkOfEntry = 256;

int64_t visible_end(const Log& log, bool reads_committed) {
    return reads_committed ? log.head.stable() : log.head.end;
}

// Requires: the entries are consecutive, and `bytes` is their total size.
Bytes read_batches(const Log& log, const std::vector<Entry>& entries, uint64_t bytes) {
    log.store().expect(bytes / 2);  // moves a long read off the shard before it copies any data
    BytesBuilder out(bytes);
    if (entries.size() == 1 || bytes > entries.size() * kScannedBatchBytesMax) {
        for (const Entry& entry : entries)
            records::append_at(out, log.batch(entry).view(), entry.base());
        return out.take();
    }
    const auto found = log.store().range(log.batch_key(entries.front().last),
                                         log.batch_key(entries.back().last + 1), entries.size());
    CHECK(found.size() == entries.size(), "every entry has its batch");
    for (size_t i = 0; i < found.size(); ++i)
        records::append_at(out, found[i].value.view(), entries[i].base());
    return out.take();
}

std::vector<Aborted> aborted_among(const Log& log, const std::vector<Entry>& entries,
                                   std::string_view batches) {
    std::vector<Aborted> aborted;
    std::set<int64_t> seen;
    for (const Entry& entry : entries) {
        if (entry.transaction && seen.insert(*entry.transaction).second && log.is_aborted(entry))
            aborted.push_back(
                {records::read_head(batches).value().producer.id, *entry.transaction});
        batches.remove_prefix(entry.bytes);
    }
    std::ranges::sort(aborted, {}, &Aborted::first_offset);
    return aborted;
}

class Search {
public:
    // Finds the first record before `end` whose time is at least `time`.
    void find(const Log& log, int64_t time, int64_t end, Position& found) {
        for (int64_t from = log.head.start; from < end;) {
            const auto blocks = log.range(Part::Block, from, log.head.end, 256);
            work_ += blocks.size() * kWorkOfEntry;
            if (blocks.empty()) {
                if (log.head.block_latest >= time) find_among(log, time, from, end, found);
                return;
            }
            for (const auto& [key, value] : blocks) {
                const int64_t to = last_number_in(key) + 1;
                if (members::decode<Number>(value).value().number >= time)
                    find_among(log, time, from, std::min(to, end), found);
                if (found.offset >= 0) return;
                from = to;
            }
        }
    }
    // Finds the first record before `end` with the highest time. Blocks and entries only bound the
    // times, because their records may be deleted. So the highest bound is refined each time.
    void find_highest(const Log& log, int64_t end, Position& found) {
        std::priority_queue<Candidate> best;
        int64_t from = log.head.start;
        for (bool goes_on = true; goes_on;) {
            const auto blocks = log.range(Part::Block, from, log.head.end, 256);
            work_ += blocks.size() * kWorkOfEntry;
            for (const auto& [key, value] : blocks) {
                const int64_t to = last_number_in(key) + 1;
                best.push({members::decode<Number>(value).value().number, from, to});
                from = to;
            }
            goes_on = !blocks.empty();
        }
        best.push({log.head.block_latest, from, end});
        while (!best.empty() && best.top().time >= 0 && !best.top().is_record) {
            const Candidate bound = best.top();
            best.pop();
            if (bound.entry) {
                best.push(highest_in(log, *bound.entry));
                continue;
            }
            log.for_each_entry(bound.from, std::min(bound.to, end), [&](const Entry& entry) {
                work_ += kWorkOfEntry;
                best.push({.time = entry.latest, .from = entry.base(), .entry = entry});
                return true;
            });
        }
        if (best.empty() || best.top().time < 0) return;
        found.offset = best.top().from;
        found.timestamp = best.top().time;
    }
    bool is_spent() const { return work_ > kSearchBytesMax; }

private:
    // A block, a batch or a record. Of two with the same time, the earlier one ranks higher.
    struct Candidate {
        int64_t time = -1;
        int64_t from = 0, to = 0;
        std::optional<Entry> entry{};
        bool is_record = false;

        bool operator<(const Candidate& other) const {
            return std::pair(time, other.from) < std::pair(other.time, from);
        }
    };

    Candidate highest_in(const Log& log, const Entry& entry) {
        Candidate highest;
        records::for_each_record(log.batch_to_open(entry), [&](const records::Record& record) {
            work_ += work_of(record);
            if (record.timestamp > highest.time && record.offset >= log.head.start)
                highest = {.time = record.timestamp, .from = record.offset, .is_record = true};
            return true;
        }).value();
        return highest;
    }

    void find_among(const Log& log, int64_t time, int64_t from, int64_t to, Position& found) {
        log.for_each_entry(from, to, [&](const Entry& entry) {
            work_ += kWorkOfEntry;
            if (entry.latest < time) return true;
            records::for_each_record(log.batch_to_open(entry), [&](const records::Record& record) {
                work_ += work_of(record);
                if (found.offset < 0 && record.timestamp >= time && record.offset >= from) {
                    found.offset = record.offset;
                    found.timestamp = record.timestamp;
                }
                return true;
            }).value();
            return found.offset < 0;
        });
    }

    uint64_t work_ = 0;
};

}  // namespace

Fetched fetch(Logs& logs, const Fetch& request) {
    Fetched answer;
    uint64_t room = std::min<uint64_t>(request.bytes_max, kFetchBytesMax);
    size_t batches = 0;
    for (const Fetch::Item& item : request.items) {
        Fetched::Item& out = answer.partitions.emplace_back();
        const Log* log = logs.find(item.partition);
        out.position = log ? log->position() : Position{Refusal::UnknownPartition};
        if (!log) continue;
        if (item.offset < log->head.start || item.offset > log->next()) {
            out.position.refusal = Refusal::OffsetOutOfRange;
            continue;
        }
        if (batches >= kBatchesOfFetch || (batches > 0 && room < records::kHeadBytes)) continue;
        std::vector<Entry> entries;
        uint64_t bytes = 0;
        log->for_each_entry(
            item.offset, visible_end(*log, request.reads_committed), [&](const Entry& entry) {
                if (batches > 0 && bytes + entry.bytes > std::min(room, item.bytes_max))
                    return false;
                entries.push_back(entry);
                bytes += entry.bytes;
                ++batches;
                return entries.size() < kBatchesOfPartition;
            });
        if (entries.empty()) continue;
        room -= std::min(room, bytes);
        out.batches = read_batches(*log, entries, bytes);
        if (request.reads_committed) out.aborted = aborted_among(*log, entries, out.batches.view());
    }
    return answer;
}

Positions look(Logs& logs, const Look& request) {
    Positions answer;
    Search search;
    for (const At& item : request.items) {
        const Log* log = logs.find(item.partition);
        Position& out = answer.partitions.emplace_back(log ? log->position()
                                                           : Position{Refusal::UnknownPartition});
        if (!log) continue;
        if (std::vector<Gap> gaps = log->gaps(); !gaps.empty()) {
            answer.gaps.resize(answer.partitions.size());
            answer.gaps.back() = std::move(gaps);
        }
        if (item.at < 0 && item.at != kHighestTime) continue;
        const int64_t end = visible_end(*log, request.reads_committed);
        if (search.is_spent())
            out.refusal = Refusal::TooMuchWork;
        else if (item.at == kHighestTime)
            search.find_highest(*log, end, out);
        else
            search.find(*log, item.at, end, out);
    }
    return answer;
}

}  // namespace asterias::topic
