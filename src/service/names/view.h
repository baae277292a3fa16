// service/names/view.h: the names of the cluster for one shard, without a request to another node.
// DNS, searches and watches use it. The healthy instances of a name are found like this:
//
//     view.read([&](const Copy& copy) {
//         if (!copy.directory.resolve(path)) return ...;   // follows links
//         const Service* service = copy.directory.service(path.view());
//         ... service->healthy ...
//     });
//
// Threading: its shard. It outlives the gateway of that shard.
#pragma once

#include <functional>

#include "port/shard.h"
#include "service/names/copy.h"

namespace asterias::names {

// The changes that one step has made in the copy.
struct DirectoryChanges {
    uint64_t first_change = 0, next_change = 0;  // as the directory numbers them
    std::set<std::string> topics{};              // see facet/names/search.h
    bool concerns_all = false;                   // a link has changed
};

class View {
public:
    // Receives an error reply, or an empty text.
    using Refreshed = std::move_only_function<void(const std::string& error)>;

    // `refresh` runs on shard 0, and leads to one call of take_answer().
    View(port::Shard& shard, const SharedCopy& copy, std::function<void()> refresh)
        : shard_(shard), copy_(copy), refresh_(std::move(refresh)) {}

    template <typename Use>
    auto read(Use use) const {
        return copy_.read(use);
    }
    // Calls `done` once, never inside this call. Without an error, the copy then has every change
    // that was acknowledged before this call. The first call in a cluster creates the keyspace.
    void refresh(Refreshed done);
    // From shard 0.
    void take(const DirectoryChanges& news);
    void take_answer(const std::string& error);

    // Waits for the next change with a topic. Create it in the turn in which the copy was read.
    class Watcher {
    public:
        // An empty topic is any change. `wake` is called once, and destroys no other watcher.
        Watcher(View& view, std::string topic, std::function<void()> wake);
        Watcher(const Watcher&) = delete;
        ~Watcher();
        // No change between that read and this number has had the topic.
        uint64_t quiet_until() const { return woken_at_.value_or(view_.next_change_); }

    private:
        friend class View;
        View& view_;
        const std::pair<std::string, uint64_t> place_;
        std::function<void()> wake_;
        std::optional<uint64_t> woken_at_;
    };

private:
    using Watchers = std::map<std::pair<std::string, uint64_t>, Watcher*>;
    void ask();

    port::Shard& shard_;
    const SharedCopy& copy_;
    const std::function<void()> refresh_;
    std::vector<Refreshed> asked_, waiting_;  // one request to shard 0 serves all that wait
    Watchers watchers_;
    uint64_t next_change_ = 0, last_watcher_ = 0;
};

}  // namespace asterias::names
