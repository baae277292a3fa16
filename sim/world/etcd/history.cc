#include "sim/world/etcd/history.h"

#include <algorithm>
#include <ranges>
#include <set>

namespace asterias::sim {
namespace {

using Breach = std::optional<std::string>;

class EtcdJudge {
public:
    explicit EtcdJudge(const EtcdHistory& history) : history_(history) {
        for (const EtcdRequest& request : history.requests)
            if (!request.put.empty()) by_value_[request.value] = &request;
    }

    Breach judge() {
        for (const EtcdWatch& watch : history_.watches)
            if (auto breach = judge_watch(watch)) return breach;
        for (const auto& [revision, logged] : history_.log) {
            if (revision != std::ssize(states_))
                return "no watch has received revision " + std::to_string(states_.size());
            if (auto breach = replay(revision, logged))
                return "revision " + std::to_string(revision) + " " + *breach;
        }
        for (const EtcdRequest& request : history_.requests)
            if (auto breach = judge_answer(request))
                return (request.put.empty() ? "a read" : "the put of " + request.value) +
                       " at revision " + std::to_string(request.revision) + " " + *breach;
        return std::nullopt;
    }

private:
    using Keys = std::map<std::string, EtcdEntry>;

    const Keys& at(int64_t revision) const { return states_[static_cast<size_t>(revision)]; }

    static bool holds(const EtcdRequest& request, const Keys& keys) {
        const auto found = keys.find(request.guarded);
        return request.guarded.empty() ||
               request.guard == (found == keys.end() ? 0 : found->second.mod_revision);
    }

    Breach judge_watch(const EtcdWatch& watch) const {
        std::vector<EtcdEntry> wanted;
        for (auto it = history_.log.lower_bound(watch.from);
             it != history_.log.end() && it->first <= watch.until; ++it)
            for (const EtcdEntry& change : it->second.changes)
                if (change.key.starts_with(watch.prefix)) wanted.push_back(change);
        const auto [got, missed] = std::ranges::mismatch(watch.events, wanted);
        if (got == watch.events.end() && missed == wanted.end()) return std::nullopt;
        const auto name = [](auto it, auto end) {
            return it == end ? "nothing"
                             : it->key + " of revision " + std::to_string(it->mod_revision);
        };
        return "a watch from revision " + std::to_string(watch.from) + " receives " +
               name(got, watch.events.end()) + " in place of " + name(missed, wanted.end());
    }

    Breach replay(int64_t revision, const EtcdHistory::Revision& logged) {
        if (auto breach = logged.changes.front().is_deletion()
                              ? judge_end_of_lease(logged)
                              : judge_write(revision, logged.changes))
            return breach;
        Keys keys = states_.back();
        for (const EtcdEntry& change : logged.changes)
            change.is_deletion() ? void(keys.erase(change.key)) : void(keys[change.key] = change);
        states_.push_back(std::move(keys));
        return std::nullopt;
    }

    Breach judge_write(int64_t revision, const std::vector<EtcdEntry>& changes) {
        const auto found = by_value_.find(changes.front().value);
        if (found == by_value_.end()) return "has a value that no client has sent";
        const EtcdRequest& request = *found->second;
        const Keys& keys = states_.back();
        if (!took_.emplace(request.value, revision).second)
            return "repeats the put of " + request.value;
        if (request.fate == EtcdRequest::Fate::Refused)
            return "is the refused put of " + request.value;
        if (revision <= request.known) return "was known before its put was sent";
        if (!holds(request, keys)) return "is a transaction whose comparison fails";
        if (ended_.contains(request.lease)) return "gives a key to a lease that has ended";
        EtcdEntry put{request.put, revision, revision, 1, request.value, request.lease};
        if (const auto before = keys.find(request.put); before != keys.end()) {
            put.create_revision = before->second.create_revision;
            put.version = before->second.version + 1;
        }
        std::vector wanted{put};
        if (keys.contains(request.deleted)) wanted.push_back({request.deleted, revision});
        return changes == wanted ? Breach() : "has other changes than its transaction";
    }

    Breach judge_end_of_lease(const EtcdHistory::Revision& logged) {
        const Keys& keys = states_.back();
        const auto first = keys.find(logged.changes.front().key);
        const auto lease = history_.leases.find(first == keys.end() ? 0 : first->second.lease);
        if (lease == history_.leases.end()) return "deletes a key that has no lease";
        std::vector<EtcdEntry> wanted;
        for (const auto& [key, entry] : keys)
            if (entry.lease == lease->first)
                wanted.push_back({key, logged.changes.front().mod_revision});
        if (logged.changes != wanted) return "deletes other keys than those of its lease";
        if (!lease->second.is_revoked && logged.seen < lease->second.lasts_until)
            return "ends lease " + std::to_string(lease->first) + " before its time";
        ended_.insert(lease->first);
        return std::nullopt;
    }

    Breach judge_answer(const EtcdRequest& request) const {
        if (request.fate != EtcdRequest::Fate::Answered) return std::nullopt;
        if (request.revision < request.known)
            return "is stale: revision " + std::to_string(request.known) + " was known";
        if (request.revision >= std::ssize(states_)) return "is ahead of all watches";
        if (!request.put.empty()) {
            const auto took = took_.find(request.value);
            if ((took == took_.end() ? 0 : took->second) !=
                (request.succeeded ? request.revision : 0))
                return "has another effect than its answer says";
            if (!request.succeeded && holds(request, at(request.revision)))
                return "fails although its comparison holds";
        }
        const Keys& keys = at(request.read_at ? request.read_at : request.revision);
        return std::ranges::equal(request.found, keys | std::views::values)
                   ? Breach()
                   : "finds other keys than the store had";
    }

    const EtcdHistory& history_;
    std::map<std::string, const EtcdRequest*> by_value_;
    std::vector<Keys> states_ = std::vector<Keys>(2);  // by revision; the empty store has 1
    std::map<std::string, int64_t> took_;              // the revision of each value
    std::set<int64_t> ended_;                          // leases
};

}  // namespace

std::optional<std::string> judge(const EtcdHistory& history) { return EtcdJudge(history).judge(); }

}  // namespace asterias::sim
