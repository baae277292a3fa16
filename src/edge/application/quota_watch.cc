// Measures the applications that have a quota and write through this node, and sets Usage::is_full.
// An application is measured again as long as it writes or is full, so an idle one costs nothing.
#include <algorithm>
#include <utility>

#include "edge/application/holdings.h"
#include "edge/shared/worker.h"
#include "port/scope.h"

namespace asterias::edge_application {
namespace {

constexpr Duration kPauseNearQuota = seconds(1), kPauseFarFromQuota = seconds(3);
constexpr Duration kLongestPause = seconds(10);
constexpr int kPauseOfWork = 5;  // a slow measurement makes the pause so many times its length

class QuotaWatch final : public edge::Worker {
public:
    explicit QuotaWatch(edge::Gateway& gateway) : gateway_(gateway) {
        gateway_.watch_quota = [this](const edge::AccountPtr& account) { begin(account); };
    }
    ~QuotaWatch() override { gateway_.watch_quota = nullptr; }

    void start() override {}
    bool writes() const override { return false; }
    port::Task<> close() override {
        admin_runner_.deadline = Instant::min();
        scope_.request_stop();
        co_await scope_.close();
    }

private:
    void begin(const edge::AccountPtr& account) {
        if (!scope_.stop_requested()) scope_.spawn("application.measure", judge(account));
    }

    // Returns the present quota, or 0 if the application has none or no longer exists.
    uint64_t quota_of(const edge::Account& earlier) const {
        const edge::AccountPtr now = gateway_.options.guard->directory()->find(earlier.name);
        return now && now->usage == earlier.usage ? now->user.application.bytes_max : 0;
    }

    // After a failed measurement, the last verdict stays.
    port::Task<> judge(edge::AccountPtr account) {
        edge::Usage& usage = *account->usage;
        const bool had_grown = usage.has_grown.exchange(false);
        const Instant began = gateway_.now();
        Owner owner{account->name, account->user.application.database};
        const auto found = co_await measure(admin_runner_, std::move(owner));
        const uint64_t quota = quota_of(*account);
        if (found || quota == 0) usage.is_full = quota != 0 && found->bytes() >= quota;
        const bool is_settled = found && !had_grown && !usage.has_grown && !usage.is_full;
        if (quota == 0 || is_settled) {
            usage.is_watched = false;
            co_return;
        }
        const bool is_far = found && found->bytes() < quota / 2;
        const Duration pause =
            std::clamp<Duration>(kPauseOfWork * (gateway_.now() - began),
                                 is_far ? kPauseFarFromQuota : kPauseNearQuota, kLongestPause);
        gateway_.shard.timers().after(pause, [self = anchor_.weak(), account] {
            if (self.get()) self.get()->begin(account);
        });
    }

    edge::Gateway& gateway_;
    AdminRunner admin_runner_{gateway_, "(quota)"};
    port::Scope scope_{gateway_.shard};
    edge::Anchor<QuotaWatch> anchor_{*this};
};

}  // namespace

std::unique_ptr<edge::Worker> make_quota_watch(edge::Gateway& gateway) {
    return std::make_unique<QuotaWatch>(gateway);
}

}  // namespace asterias::edge_application
