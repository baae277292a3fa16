// edge/proxy/targets.h: the services that one shard calls. A request finds its target without the
// lock of the names; a watcher tells when the target has to be read again.
// Threading: one shard.
#pragma once

#include "edge/proxy/node/board.h"
#include "service/names/view.h"

namespace asterias::edge_proxy {

struct Target {
    std::shared_ptr<Service> service;  // behind all links
    route::Policy policy;
    std::string key;    // "service shop/web"
    std::string trust;  // differs for other settings of TLS, and is empty without TLS
};
using TargetPtr = std::shared_ptr<const Target>;

class Targets {
public:
    // The references outlive it. Without a view there are no services.
    Targets(Board& board, names::View* view) : board_(board), view_(view) {}

    std::expected<TargetPtr, Refusal> find(const std::string& name, Instant now);
    // The rules have changed.
    void doubt_all();
    // Reads the doubtful targets again, so that their figures are true before the next call.
    void refresh(Instant now);
    // Forgets the targets that have not been used for long. Returns whether any are left.
    bool sweep(Instant now);

private:
    struct Entry {
        TargetPtr target;
        std::optional<names::View::Watcher> watcher;
        bool is_stale = false;
        Instant used{};
    };
    std::expected<TargetPtr, Refusal> read(const names::Copy& copy, const std::string& name);

    Board& board_;
    names::View* const view_;
    std::map<std::string, Entry> entries_;
};

}  // namespace asterias::edge_proxy
