#include "edge/zookeeper/watches.h"

namespace asterias::edge_zookeeper {
namespace {

constexpr size_t kWatchBytes = 160;

bool restores_watches(const zk::Request& request) {
    return request.op == zk::Op::SetWatches || request.op == zk::Op::SetWatches2;
}

}  // namespace

Watches::Watches(Tail& tail, WatchTotals& totals, Follower& follower, const zk::Attached& attached)
    : tail_(tail),
      totals_(totals),
      id_(tail.join(follower, attached)),
      lease_(zk::lease_of(attached.session)) {
    tail_.add(Reach::Path, lease_, id_);
}

Watches::~Watches() {
    for (const Reach reach : {Reach::Path, Reach::Subtree})
        while (!paths(reach).empty())
            erase(reach, paths(reach).begin());
    tail_.remove(Reach::Path, lease_, id_);
    tail_.leave(id_);
}

// A path without a slash in front could name the events of another session.
Watches::Kind Watches::kind_of(const zk::Request& request) {
    using enum zk::Op;
    constexpr Kind kOfList[] = {kData, kData, kChildren, kPersistent, kRecursive};
    if (!request.path.view().starts_with('/')) return kNone;
    if (request.op == SetWatches) return kOfList[request.mode];
    if (request.op == AddWatch) return request.mode == 0 ? kPersistent : kRecursive;
    if (!request.flag) return kNone;
    if (request.op == Exists || request.op == GetData) return kData;
    return request.op == GetChildren || request.op == GetChildren2 ? kChildren : kNone;
}

Watches::State& Watches::state_of(Reach reach, std::string_view path) {
    const auto [at, is_new] = paths(reach).try_emplace(std::string(path));
    if (is_new) {
        tail_.add(reach, at->first, id_);
        bytes_ += kWatchBytes + path.size();
        totals_.bytes += kWatchBytes + path.size();
        totals_.count.add(1);
    }
    return at->second;
}

void Watches::erase(Reach reach, Paths::iterator at) {
    tail_.remove(reach, at->first, id_);
    bytes_ -= kWatchBytes + at->first.size();
    totals_.bytes -= kWatchBytes + at->first.size();
    totals_.count.add(-1);
    paths(reach).erase(at);
}

unsigned Watches::remove(Reach reach, std::string_view path, unsigned kinds) {
    const auto at = paths(reach).find(path);
    if (at == paths(reach).end()) return kNone;
    const unsigned before = std::exchange(at->second.kinds, at->second.kinds & ~kinds);
    if (at->second.kinds == kNone && at->second.expected == 0) erase(reach, at);
    return before;
}

void Watches::count_expected(const zk::Request& request, int change) {
    for (const zk::Request& part : request.parts)
        count_expected(part, change);
    const Kind kind = kind_of(request);
    if (kind != kNone && (state_of(reach_of(kind), request.path.view()).expected += change) == 0)
        remove(reach_of(kind), request.path.view(), kNone);
}

// ZooKeeper ignores the watches in a MultiRead.
zk::Code Watches::apply(const zk::Request& request, const zk::Answer& answer) {
    using enum zk::Op;
    const auto add = [this](const zk::Request& one) {
        if (const Kind kind = kind_of(one)) state_of(reach_of(kind), one.path.view()).kinds |= kind;
    };
    if (answer.code == zk::Code::Ok || (answer.code == zk::Code::NoNode && request.op == Exists))
        add(request);
    if (restores_watches(request))
        for (size_t i = 0; i < std::min(request.parts.size(), answer.body.size()); ++i)
            if (answer.body[i] == 0) add(request.parts[i]);
    if (request.op != CheckWatches && request.op != RemoveWatches) return answer.code;
    // The index is ZooKeeper's WatcherType.
    constexpr unsigned kOfType[] = {kNone, kChildren, kData, ~0U, kPersistent, kRecursive};
    if (request.mode < 1 || request.mode >= std::ssize(kOfType)) return zk::Code::MarshallingError;
    const unsigned named = kOfType[request.mode], removed = request.op == RemoveWatches ? named : 0;
    const std::string_view path = request.path.view();
    const unsigned had = remove(Reach::Path, path, removed) | remove(Reach::Subtree, path, removed);
    return had & named ? zk::Code::Ok : zk::Code::NoWatcher;
}

bool Watches::fire(const zk::Event& event) {
    using enum zk::EventType;
    const unsigned once = event.type == Deleted           ? kData | kChildren
                          : event.type == ChildrenChanged ? kChildren
                                                          : kData;
    std::string_view path = event.path.view();
    if (remove(Reach::Path, path, once) & (once | kPersistent)) return true;
    if (event.type == ChildrenChanged) return false;
    for (; remove(Reach::Subtree, path, kNone) == kNone; path = zk::parent_of(path))
        if (path.size() <= 1) return false;
    return true;
}

}  // namespace asterias::edge_zookeeper
