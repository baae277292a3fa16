// journal/replay.h: the meaning of a journal's records, in order. Pure: the same code judges bytes
// in start-up, in tests and in the fuzzer.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "base/bytes.h"
#include "base/check.h"
#include "base/ids.h"
#include "journal/journal.h"
#include "journal/places.h"
#include "journal/record.h"
#include "journal/retention.h"

namespace asterias::journal {

// What the journal remembers of one group: its vote, how far it is purged, an install under way,
// and the crc of each retained entry (4 bytes each), so that every new record can name its
// predecessor. Writer and replay use the same code: what one knows when it writes, the other knows
// or forgot.
class GroupChain {
public:
    Vote vote;

    std::optional<LogPlace> installing;

    LogIndex purged_through() const { return purged_.index; }
    Term purged_term() const { return purged_.term; }  // 0 unless a reset said it
    LogIndex last() const { return LogIndex(known_from_ + crcs_.size() - 1); }
    // The crc of the entry at `index`; nothing if it is not known here. Entry 0 has crc 0.
    std::optional<uint32_t> crc(LogIndex index) const {
        if (index.value < known_from_ || index > last()) return std::nullopt;
        return crcs_[index.value - known_from_];
    }

    // 1 <= index <= last() + 1; supersedes everything at and above it.
    void append(LogIndex index, uint32_t crc) {
        CHECK(index.value >= 1 && index <= last().next(), "entries of a group are contiguous");
        if (index.value <= known_from_) {
            known_from_ = index.value;
            crcs_.clear();
        } else {
            crcs_.resize(index.value - known_from_);
        }
        crcs_.push_back(crc);
    }
    void purge(LogIndex through) {
        if (through <= purged_.index) return;
        purged_ = {through, Term()};
        if (through > last()) {  // a snapshot from elsewhere: what follows begins a new chain
            known_from_ = through.value;
            crcs_.assign(1, 0);
        } else if (through.value > known_from_) {
            crcs_.erase(crcs_.begin(),
                        crcs_.begin() + static_cast<ptrdiff_t>(through.value - known_from_));
            known_from_ = through.value;
        }
    }

    // The log is void, and what follows at.index begins a new chain.
    void reset(LogPlace at) {
        purged_ = at;
        installing.reset();
        known_from_ = at.index.value;
        crcs_.assign(1, 0);
    }

    GroupMark mark(GroupId group) const {
        return {group, vote, purged_, installing.value_or(LogPlace()), last(), crcs_.back()};
    }
    // As it was when the mark was made, but for the crcs before the last.
    static GroupChain from(const GroupMark& mark) {
        GroupChain chain;
        chain.vote = mark.vote;
        chain.purged_ = mark.purged;
        if (mark.installing != LogPlace()) chain.installing = mark.installing;
        chain.known_from_ = mark.last.value;
        chain.crcs_.assign(1, mark.last_crc);
        return chain;
    }

private:
    LogPlace purged_;
    uint64_t known_from_ = 0;       // index of crcs_.front()
    std::deque<uint32_t> crcs_{0};  // never empty
};

class Replay {
public:
    enum class Verdict : uint8_t {
        Applied,
        Breaks,  // valid by itself, but it does not follow from what came before: a hole
        Damage   // contradicts what was durable before it was written
    };

    // `first_segment`: the oldest one needed; its marks are taken as they stand.
    // Entries that begin before `loaded_from` are verified, but their payloads are not kept.
    explicit Replay(uint64_t first_segment, Position loaded_from = {})
        : first_segment_(first_segment), loaded_from_(loaded_from) {}

    // Changes nothing unless Applied.
    Verdict apply(const Record& record);
    // Why the last record was not applied.
    const std::string& why() const { return why_; }
    // In the middle of a sliced entry.
    bool unfinished() const { return sliced_.has_value(); }
    uint64_t records() const { return records_; }
    uint64_t bytes() const { return bytes_; }

    struct Result {
        std::map<GroupId, RecoveredGroup> recovered;
        std::map<GroupId, GroupChain> chains;
        Retention retention;
        Places places;
    };
    // The sum of it. Errors: Corrupt when entries above a purge mark are missing. Called last.
    asterias::Result<Result> finish();

private:
    struct Placed {
        EntryHead head;
        Place place;
        std::unique_ptr<wire::Entry> entry{};  // null if it is not loaded
    };
    struct Group {
        GroupChain chain;
        // Entries up to base that are not purged lie in segments before first_segment_, unless
        // they were moved; the newer ones are in `tail`.
        uint64_t base = 0;
        std::map<uint64_t, Placed> moved;
        std::deque<Placed> tail;
    };
    struct Sliced {
        RecordHeader first;
        BytesBuilder payload;
        uint64_t record_bytes;
    };

    Verdict breaks(const char* why) {
        why_ = why;
        return Verdict::Breaks;
    }
    Verdict apply_start(const Record& record);
    Verdict apply_groups(const Record& record);
    Verdict apply_slice(const Record& record);
    Verdict apply_headless(const RecordHeader& header);
    Verdict place(const RecordHeader& header, Bytes payload, Position at, uint64_t bytes);
    Verdict place_entry(const RecordHeader& header, Group& group, Placed entry);
    Verdict place_moved(const RecordHeader& header, Group& group, Placed entry);
    Verdict apply_vote(const Record& record);
    Verdict begin_install(const RecordHeader& header);
    void purge(const RecordHeader& header);
    void reset(const RecordHeader& header);

    const uint64_t first_segment_;
    const Position loaded_from_;
    std::map<GroupId, Group> groups_;
    Retention retention_;
    std::optional<Sliced> sliced_;
    bool at_head_ = true;  // nothing but marks and slices of one entry so far
    std::string why_;
    uint64_t records_ = 0, bytes_ = 0;
};

}  // namespace asterias::journal
