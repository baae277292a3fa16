// app/server/guard.h: the users of a process (runtime/epoll/password.h) as its doors ask for them.
#pragma once

#include <algorithm>
#include <atomic>
#include <memory>
#include <mutex>

#include "edge/shared/guard.h"
#include "proto/http/request.h"
#include "runtime/epoll/password.h"

namespace asterias::app {

class Guard final : public edge::Guard {
public:
    // `readers` is the setting read-only-users.
    Guard(runtime::Users& users, std::string readers)
        : users_(users), readers_(std::move(readers)) {}
    bool required() const override { return !users_.empty(); }
    bool knows(const std::string& user) const override { return users_.knows(user); }
    bool reads_only(const std::string& user) const override {
        const std::lock_guard lock(mutex_);
        // The user may have been removed since the password was checked.
        if (required() && !knows(user)) return true;
        return std::ranges::count(http::items_of(readers_), user) > 0;
    }
    void replace(runtime::Users::Table table, std::string readers) {
        const std::lock_guard lock(mutex_);
        users_.replace(std::move(table));
        readers_ = std::move(readers);
    }
    GiveUp check(port::Shard& shard, std::string host, std::string user, std::string password,
                 Done done) override {
        const auto gone = std::make_shared<std::atomic<bool>>(false);
        users_.check(shard, {std::move(host), gone}, std::move(user), std::move(password),
                     [done = std::move(done)](runtime::Users::Verdict verdict) mutable {
                         done(verdict == runtime::Users::Verdict::Right   ? Verdict::Right
                              : verdict == runtime::Users::Verdict::Wrong ? Verdict::Wrong
                                                                          : Verdict::Busy);
                     });
        return [gone] { gone->store(true, std::memory_order_relaxed); };
    }

private:
    runtime::Users& users_;
    mutable std::mutex mutex_;
    std::string readers_;
};

}  // namespace asterias::app
