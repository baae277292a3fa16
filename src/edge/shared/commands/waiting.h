// edge/shared/commands/waiting.h: commands that wait until there is something for them, such as
// BLPOP. The node runs the command once; if there is nothing, it looks whether one of the keys
// exists, at first after 5 ms and then up to every 100 ms, and runs the command again when one
// does. It begins when everything before it on its connection is answered, and nothing behind it is
// read meanwhile.
#pragma once

#include <map>
#include <tuple>

#include "edge/shared/context.h"

namespace asterias::edge {

class Wait;

// The commands of a gateway that wait, in a queue for each key. The command that sees a key appear
// does not run itself, but calls the first of the queue.
class Waiters {
public:
    // Returns its ticket, which is above all earlier ones.
    uint64_t add(Wait& wait);
    void remove(const Wait& wait, uint64_t ticket);
    // Runs the first `count` commands that are not running yet, in each queue of `wait`'s keys.
    void call(const Wait& wait, size_t count);

private:
    using Queue = std::tuple<uint16_t, bool, Bytes>;  // database, for a sorted set, key
    static std::vector<Queue> queues_of(const Wait& wait);

    std::map<std::pair<Queue, uint64_t>, Wait*> waiting_;
    uint64_t tickets_ = 0;
};

void wait_for(Client& client, const resp::CommandSpec& spec, kv::Command command);
// The client has ended.
void drop_wait(Client& client);
// Answers as after a time-out, or with an error. Returns false if the client does not wait.
bool unblock(Client& client, bool with_error);

}  // namespace asterias::edge
