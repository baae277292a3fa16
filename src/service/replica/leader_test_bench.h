// A leader, and clients that type commands on one key. Included by tests only.
#pragma once

#include "core/store/calls.h"
#include "service/replica/replica_test_bench.h"

namespace asterias::replica {

using Words = std::vector<std::string>;

// A row of a data type: its name in lower case, its only key, its other arguments.
inline kv::Command call(std::string_view name, std::string_view key, const Words& arguments = {}) {
    int64_t number = 0;
    while (number < 256 && !(kv::find_call(number) && kv::find_call(number)->name == name))
        ++number;
    return call(number, key, arguments);
}

inline Words numbers(uint64_t from, uint64_t to, size_t times_each = 1) {
    Words words;
    for (uint64_t i = from; i < to; ++i)
        words.insert(words.end(), times_each, std::to_string(i));
    return words;
}

class Leader : public Bench {
public:
    explicit Leader(size_t voters, const catalogue::Settings& settings = {}, size_t cached = 0,
                    uint64_t seed = 1)
        : Bench(voters, seed) {
        chosen = settings;
        cache_bytes = cached;
        restart();
    }
    // Returns its ticket, which is also its number if it writes.
    uint64_t post(kv::Command command, uint64_t stream = 1) {
        ++tickets_;
        post_again(tickets_, std::move(command), stream);
        return tickets_;
    }
    void post_again(uint64_t ticket, kv::Command command, uint64_t stream, uint64_t epoch = 1) {
        const bool writes = command.is_write() || !command.request.client.empty();
        Incoming incoming = request(ticket, writes ? ticket : 0, std::move(command), epoch);
        incoming.stream = stream;
        submit(std::move(incoming));
    }
    kv::Reply run(kv::Command command) { return await(post(std::move(command))).reply; }
    bool has(std::string_view key) { return run(on_key(kv::Op::Exists, key)).integer == 1; }

private:
    uint64_t tickets_ = 0;
};

}  // namespace asterias::replica
