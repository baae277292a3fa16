// sim/world/topics/history.h: what the clients of a topic sent and read (`world topics=N`), and its
// judge. The log is what a reader of committed records finds at the end.
// 1. No record is in the log twice, and the records of one producer keep their order.
// 2. An acknowledged record is at its offset, unless its transaction has not committed.
// 3. A transaction is in the log wholly or not at all, and an aborted one is not.
// 4. Each earlier fetch has returned exactly the log's records between its offsets.
// Threading: values and pure functions.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace asterias::sim {

// Things name each other by their place in these vectors.
struct TopicHistory {
    enum class Fate : uint8_t { Aborted, Unknown, Committed };
    struct Sent {
        uint64_t producer = 0;
        int32_t partition = 0;
        std::optional<size_t> transaction{};
        std::optional<int64_t> offset{};  // if it was acknowledged
    };
    struct Reading {
        int32_t partition = 0;
        int64_t from = 0, until = 0;
        std::map<int64_t, size_t> records{};  // by offset
    };

    std::vector<Sent> records;
    std::vector<Fate> transactions;  // Aborted until its producer asks to commit it
    std::vector<Reading> readings;
    std::map<int32_t, std::map<int64_t, size_t>> log;  // by partition and offset
};

// The first breach. Requires: the log is read.
std::optional<std::string> judge(const TopicHistory& history);

}  // namespace asterias::sim
