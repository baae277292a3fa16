// tool/uplink/courier.h: the commands QUEUE.PUT and TOPIC.APPEND of an agent, `spool` and `skip`.
// A message is answered when it is in the spool, and later delivered exactly once:
// 1. Its identity for ASTERIAS.REQUEST, and its partition, are durable before it is sent. After any
//    doubt it is sent with the same ones, and the servers return the result that they have stored.
// 2. The servers also store a refusal, so another try needs a new identity. A message gets one only
//    after a refusal which proves that no earlier try has added it.
// 3. A message that is refused holds up its own line, and no other. Only the user gives it up.
// Threading: one shard.
#pragma once

#include "port/disk.h"
#include "service/agent/agent.h"
#include "service/agent/part.h"
#include "tool/uplink/uplink.h"

namespace asterias::agent {

// Messages on the disk of an agent, in one line for each queue or topic
// (docs/internals/formats/agents.md). As in a maildir, a message is a file and its state is in the
// file's name. So a crash tears nothing, and damage stays with one message.
// Threading: one shard. Any number of add() may run, beside one of the other tasks.
class Spool {
public:
    // How a message was sent, or is about to be. With sequence 0 it has certainly not arrived.
    struct Attempt {
        uint64_t client = 0, sequence = 0, partition = 0;
    };
    struct Key {
        uint64_t line = 0, number = 0;
        auto operator<=>(const Key&) const = default;
    };
    struct Entry {
        uint64_t bytes = 0;
        Attempt attempt{};
    };

    // `shard` outlives this. The files lie in `parent`/spool.
    Spool(port::Shard& shard, std::string parent, uint64_t bytes_max);
    port::Task<Result<void>> load();
    const std::map<Key, Entry>& entries() const { return entries_; }

    // The first two words name the line. The message is durable when its number is returned.
    port::Task<Result<uint64_t>> add(Words command);
    port::Task<Result<Words>> read(Key key);
    // Durable when it completes, and so are all earlier removals.
    port::Task<Result<void>> note(Key key, Attempt attempt);
    port::Task<Result<void>> remove(Key key);
    // Takes the message out of its line, and returns where its file is now.
    port::Task<Result<std::string>> set_aside(Key key);

private:
    std::string path_of(Key key) const;
    port::Task<> sync();

    port::Shard& shard_;
    const std::string parent_, directory_;
    const uint64_t bytes_max_;
    uint64_t bytes_ = 0, last_number_ = 0;
    std::map<Key, Entry> entries_;
};

class Courier final : public Uplink {
public:
    // `agent` outlives this.
    Courier(Agent& agent, std::unique_ptr<Servers> servers, uint64_t bytes_max);
    port::Task<Result<void>> start();

private:
    struct Line {
        std::string kind, name, trouble;
        Instant retry_at{}, partitions_at{};
        int32_t partitions = 0;
    };
    port::Task<> take(Words command, Reply reply);
    std::string describe();
    port::Task<Result<void>> round() override;
    port::Task<> skip_wanted();
    port::Task<Result<void>> deliver(Spool::Key key);
    port::Task<Result<uint64_t>> choose_partition(Spool::Key key, std::optional<Bytes> record_key);
    // The oldest message of each line.
    std::vector<Spool::Key> heads() const;

    Agent& agent_;
    Spool spool_;
    std::map<uint64_t, Line> lines_;
    std::vector<std::pair<std::string, Reply>> skips_;
    uint64_t last_sequence_ = 0;
    Gauge& waiting_;
};

}  // namespace asterias::agent
