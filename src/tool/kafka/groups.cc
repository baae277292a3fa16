#include "tool/kafka/groups.h"

#include <algorithm>
#include <set>

#include "facet/topic_commands/cursor.h"

namespace asterias::app::from_kafka {
namespace {

constexpr int32_t kPartitionsOfCommit = 1024;

// One command has one text of metadata.
std::vector<Link::Command> commits_of(const Subscription& subscription,
                                      const std::map<int32_t, Committed>& offsets) {
    std::map<std::pair<std::string, int32_t>, topic_commands::Cursor> cursors;
    for (const auto& [index, committed] : offsets)
        cursors[{committed.metadata, index / kPartitionsOfCommit}][index] = committed.offset;
    std::vector<Link::Command> commands;
    commands.reserve(cursors.size());
    for (const auto& [key, cursor] : cursors)
        commands.push_back({"TOPIC.COMMIT", subscription.topic, subscription.group,
                            topic_commands::text_of(cursor), "METADATA", key.first});
    return commands;
}

}  // namespace

// An offset that this import has written may move backwards, because Kafka's group was reset.
bool GroupCopier::has_gone_on(const Subscription& subscription,
                              const std::map<int32_t, Committed>& wanted,
                              const std::map<int32_t, int64_t>& present) const {
    const auto written = written_.find(subscription);
    return std::ranges::any_of(present, [&](const auto& one) {
        const auto& [index, offset] = one;
        const bool is_own = written != written_.end() && written->second.contains(index) &&
                            written->second.at(index).offset == offset;
        return !is_own && wanted.contains(index) && offset > wanted.at(index).offset;
    });
}

Result<> GroupCopier::copy(const Offsets& wanted, bool renews) {
    const auto is_written = [&](const Subscription& subscription) {
        const auto written = written_.find(subscription);
        return written != written_.end() && written->second == wanted.at(subscription);
    };
    std::vector<Subscription> due;
    for (const auto& [subscription, offsets] : wanted)
        if (renews || !is_written(subscription)) due.push_back(subscription);
    const auto present = TRY(target_.committed(due));
    std::vector<std::string> refusals(due.size());
    std::vector<Link::Command> commands;
    std::vector<size_t> owners;
    for (size_t i = 0; i < due.size(); ++i) {
        const auto& offsets = wanted.at(due[i]);
        const bool may_replace = job_.replaces && !is_written(due[i]);
        if (!may_replace && has_gone_on(due[i], offsets, present[i]))
            refusals[i] = "the group is further in the cluster than in Kafka; see --replace";
        else
            std::ranges::move(commits_of(due[i], offsets), std::back_inserter(commands));
        owners.resize(commands.size(), i);
    }
    const auto replies = TRY(ask_many(target_.link(), std::move(commands)));
    for (size_t i = 0; i < replies.size(); ++i)
        if (replies[i].is_error()) refusals[owners[i]] = refusal(replies[i]).error().context;
    for (size_t i = 0; i < due.size(); ++i) {
        if (refusals[i].empty()) written_[due[i]] = wanted.at(due[i]);
        if (is_written(due[i]))
            job_.problems.erase(subject_of(due[i]));
        else
            job_.problems[subject_of(due[i])] = refusals[i];
    }
    return {};
}

size_t GroupCopier::count() const {
    std::set<std::string_view> groups;
    for (const auto& [subscription, offsets] : written_)
        groups.insert(subscription.group);
    return groups.size();
}

}  // namespace asterias::app::from_kafka
