// app/guard.h: the users of a process (runtime/epoll/password.h) as its doors ask for them.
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
    explicit Guard(runtime::Users& users) : users_(users) {}
    bool required() const override { return !users_.empty(); }
    bool knows(const std::string& user) const override { return users_.knows(user); }
    bool reads_only(const std::string& user) const override {
        const std::lock_guard lock(mutex_);
        return std::ranges::count(http::items_of(readers_), user) > 0;
    }
    // The setting read-only-users.
    void set_readers(std::string names) {
        const std::lock_guard lock(mutex_);
        readers_ = std::move(names);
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
