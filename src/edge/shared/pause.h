// edge/shared/pause.h: CLIENT PAUSE. Each client holds back one command, and sends nothing behind
// it. A pause is for all shards of this node. Other nodes still accept writes, and keys still
// expire, because the leader of a group decides that for the clients of all nodes.
#pragma once

#include <deque>
#include <memory>
#include <vector>

#include "edge/shared/budgets.h"
#include "edge/shared/request.h"

namespace asterias::edge {

class Postponed;

// Of a gateway. Of several pauses, the stricter kind and the later end hold.
class Pause {
public:
    enum class Kind : uint8_t { None, Writes, All };

    Pause(const Context& gateway, const TurnBudget& turn)
        : gateway_(gateway), turn_(turn), end_timer_(gateway.shard), wake_timer_(gateway.shard) {}

    // `queued`: the commands of the client's transaction.
    bool holds(const resp::CommandSpec& spec, const std::vector<Queued>& queued) const {
        return kind_ != Kind::None && is_paused(spec, queued);
    }
    void begin(Kind kind, Duration rest);
    void end();
    void add(Postponed& waiting) { postponed_.push_back(&waiting); }
    void remove(Postponed& waiting) { std::erase(postponed_, &waiting); }

private:
    bool is_paused(const resp::CommandSpec& spec, const std::vector<Queued>& queued) const;
    void wake_soon();
    void wake_postponed();

    const Context& gateway_;
    const TurnBudget& turn_;
    Kind kind_ = Kind::None;
    Instant ends_;
    Timer end_timer_, wake_timer_;
    std::deque<Postponed*> postponed_;
    size_t to_wake_ = 0;  // of them, after the end
};

// The command that one client holds back, until Client::resume() receives it.
class Postponed {
public:
    explicit Postponed(Client& client) : client_(client) {}

    bool waits() const { return command_ != nullptr; }
    void keep(const resp::CommandSpec& spec, const resp::Request& request);
    void go_on();
    // Ends the wait without executing the command.
    void give_up();

private:
    std::unique_ptr<Queued> take();

    Client& client_;
    std::unique_ptr<Queued> command_;
};

}  // namespace asterias::edge
