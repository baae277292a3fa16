// edge/topic/topics.h: the list of topics as all doors of a gateway read and change it.
// 1. A callback runs once, and never inside the call that takes it. It does not run if the gateway
//    is destroyed first.
// 2. The context of an error is a whole error reply. Unavailable means that nothing was done, and
//    Timeout that a change may have been made.
// 3. Nothing here checks rights. The first question makes the keyspace @topics.
// Threading: one shard.
#pragma once

#include <map>
#include <memory>

#include "edge/shared/context.h"
#include "facet/topic/calls.h"
#include "service/feed/channel.h"

namespace asterias::edge {

using TopicPtr = std::shared_ptr<const topic::Topic>;

class Topics final : private feed::Listener {
public:
    template <typename T = void>
    using Done = std::move_only_function<void(Result<T>)>;
    // A trial makes all checks that need no write, and changes nothing.
    enum class Mode : uint8_t { Change, Trial };

    explicit Topics(Context& gateway) : gateway_(gateway) {}

    // Null if the cache does not have the topic, which may still exist. A change of the list
    // empties the cache a moment later.
    TopicPtr cached(std::string_view name) const;
    // Asks the leader of the list. The result has the order of `names`, with null for a topic that
    // does not exist.
    void look_up(std::vector<std::string> names, Done<std::vector<TopicPtr>> done);
    // The same for one topic. Further errors: NotFound.
    void find(std::string name, Done<TopicPtr> done);
    // All topics, by name. It asks the leader, but reads the list only if that has changed.
    void list(Done<std::vector<TopicPtr>> done);
    // The leader of kv::Facet::Topics, Consumers or a group of logs, or 0 if it is unknown.
    NodeId leader_of(kv::Facet group) const;

    // It fills in the ID and the time. A topic with a source needs the cursor of that feed.
    // Further errors: InvalidArgument (name or partitions), AlreadyExists, Limit.
    void create(topic::Topic wanted, Mode mode, Done<TopicPtr> done, std::string feed_cursor = {});
    // `edit` changes the partitions or the settings of the present topic, and may run again.
    // Further errors: NotFound, InvalidArgument (partitions), and those of `edit` as they are.
    using Edit = std::function<Result<>(topic::Topic&)>;
    void alter(std::string name, Edit edit, Mode mode, Done<TopicPtr> done);
    // The result is the deleted topic. It also deletes the partitions of a topic that a dropped
    // list has left behind. Further errors: NotFound.
    void remove(std::string name, Done<TopicPtr> done);

    // Runs the commands at once, within the budgets. It fails if any reply is an error.
    void run(std::vector<kv::Command> commands, Done<std::vector<kv::Reply>> done);
    // The position of each item, from whichever groups hold them (topic::Look).
    void look(const topic::Look& look, Done<std::vector<topic::Position>> done);
    // The same for topic::Trim.
    void trim(const topic::Trim& trim, Done<std::vector<topic::Position>> done);
    // The same for topic::Fetch. Its limit on all bytes holds for each group.
    void fetch(const topic::Fetch& fetch, Done<std::vector<topic::Fetched::Item>> done);

private:
    struct Changing;
    struct Listing;

    void on_event(KeyspaceId, const feed::Event&) override { forget(); }
    void on_open(KeyspaceId) override { forget(); }
    void on_moved() override { forget(); }
    void forget();
    void remember(const TopicPtr& topic, uint64_t epoch);
    void read_list(std::unique_ptr<Listing> listing);
    void change(std::unique_ptr<Changing> changing);
    void commit(std::unique_ptr<Changing> changing, const TopicPtr& before);
    void remove_unlisted(std::unique_ptr<Changing> changing);
    void apply(std::unique_ptr<Changing> changing, kv::Command command, TopicPtr result);
    template <typename Answer, typename Call, typename Item>
    void ask_groups(const Call& call, Done<std::vector<Item>> done);

    Context& gateway_;
    std::optional<feed::Subscription> bell_;
    std::map<std::string, TopicPtr, std::less<>> cache_;
    uint64_t epoch_ = 0;  // rises when the cache is emptied
    std::vector<TopicPtr> listed_;
    std::optional<uint64_t> listed_version_;
    uint64_t streams_ = 0;
    Anchor<Topics> anchor_{*this};
};

Topics& topics_of(Gateway& gateway);

// The error for a topic that does not exist.
Error no_topic(std::string_view name);

}  // namespace asterias::edge
