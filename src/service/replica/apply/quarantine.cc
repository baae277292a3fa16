#include "service/replica/apply/quarantine.h"

namespace asterias::replica {

port::Task<> Quarantine::load() { poison_ = co_await group_.recall(poison_name(group_.id())); }

bool Quarantine::judge(LogIndex index) {
    if (index > poison_->index) {  // another version of the program has applied the entry
        if (!group_.parts.directory.empty()) group_.scope.spawn("replica.clear_poison", forget());
        poison_.reset();
    }
    if (!poison_ || index < poison_->index || poison_->failures < kPoisonFailuresMax) return false;
    group_.stop("entry " + to_string(index) + " could not be applied here in " +
                std::to_string(poison_->failures) + " attempts: " + poison_->why +
                ". It is not tried again, and the group continues without this replica. If "
                "another replica has applied the entry, remove this one and add it again. "
                "Otherwise keep it, delete the file " +
                group_.parts.directory + "/" + poison_name(group_.id()) +
                ", and start a version of asterias that can apply the entry.");
    return true;
}

void Quarantine::add_failure(LogIndex index, const std::string& why) {
    Poison poison{index, 1, why};
    if (poison_ && poison_->index == index) poison.failures += poison_->failures;
    group_.stop("entry " + to_string(index) + " cannot be applied here: " + why +
                ". Restart the node to try it once more.");
    if (!group_.parts.directory.empty())
        group_.scope.spawn("replica.poison",
                           group_.note(poison_name(group_.id()), std::move(poison)));
}

port::Task<> Quarantine::forget() {
    const auto cleared = co_await clear_poison(group_.parts.shard.disk(), group_.parts.directory,
                                               poison_name(group_.id()));
    if (!cleared)
        group_.log.warn("group " + to_string(group_.id()) + ": " + cleared.error().describe());
}

}  // namespace asterias::replica
