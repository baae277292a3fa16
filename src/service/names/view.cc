#include "service/names/view.h"

namespace asterias::names {

void View::refresh(Refreshed done) {
    waiting_.push_back(std::move(done));
    if (asked_.empty()) ask();
}

void View::ask() {
    asked_.swap(waiting_);
    shard_.submit(ShardId(0), refresh_);
}

void View::take_answer(const std::string& error) {
    for (Refreshed& done : std::exchange(asked_, {}))
        done(error);
    if (asked_.empty() && !waiting_.empty()) ask();
}

void View::take(const DirectoryChanges& news) {
    std::vector<Watcher*> woken;
    const auto wake = [&](Watchers::iterator from, Watchers::iterator to) {
        for (auto at = from; at != to; at = watchers_.erase(at))
            woken.push_back(at->second);
    };
    const auto wake_topic = [&](const std::string& topic) {
        wake(watchers_.lower_bound({topic, 0}), watchers_.upper_bound({topic, UINT64_MAX}));
    };
    if (news.concerns_all) wake(watchers_.begin(), watchers_.end());
    if (!watchers_.empty()) {
        wake_topic("");
        std::ranges::for_each(news.topics, wake_topic);
    }
    next_change_ = news.next_change;
    for (Watcher* watcher : woken) {
        watcher->woken_at_ = news.first_change;
        std::exchange(watcher->wake_, nullptr)();
    }
}

View::Watcher::Watcher(View& view, std::string topic, std::function<void()> wake)
    : view_(view), place_(std::move(topic), ++view.last_watcher_), wake_(std::move(wake)) {
    view_.watchers_[place_] = this;
}

View::Watcher::~Watcher() { view_.watchers_.erase(place_); }

}  // namespace asterias::names
