#include "tool/backup/backup_cut.h"

#include <thread>

namespace asterias::app {
namespace {

// A node serves the steps of one connection one after the other.
constexpr size_t kCutLinksMax = 16;

// Some of the views, and a connection for them.
class CutShare {
public:
    CutShare(Link link, std::span<FrozenView> views) : link_(std::move(link)), views_(views) {}

    Result<> connect() {
        TRY(link_.demand({"PING"}));
        return {};
    }

    template <typename Step>
    Result<> take(Step step, const std::string& value = "") {
        std::vector<Link::Command> commands;
        commands.reserve(views_.size());
        for (const FrozenView& view : views_)
            commands.push_back(view.command(step, value));
        const auto replies = TRY(link_.ask_all(std::move(commands)));
        for (size_t i = 0; i < replies.size(); ++i) {
            if (replies[i].text.view() == kv::kNoView)
                return fail(Errc::Cancelled,
                            "a leader has changed, is slow (backup-hold-max), or is held by "
                            "another backup");
            if (replies[i].is_error()) return refusal(replies[i]);
            if (!replies[i].items.empty()) TRY(views_[i].note_opened(replies[i]));
        }
        return {};
    }

private:
    Link link_;
    std::span<FrozenView> views_;
};

template <typename Work>
Result<> in_all(std::vector<CutShare>& shares, Work work) {
    std::vector<Result<>> results(shares.size());
    {
        std::vector<std::jthread> threads;
        threads.reserve(shares.size());
        for (size_t i = 0; i < shares.size(); ++i)
            threads.emplace_back([&, i] { results[i] = work(shares[i]); });
    }
    for (const Result<>& result : results)
        if (!result) return fail(Errc::Cancelled, result.error().context);
    return {};
}

Result<> cut(std::vector<CutShare>& shares, Duration lease,
             const std::function<Result<>()>& meanwhile) {
    const std::string millis = std::to_string(lease / milliseconds(1));
    TRY(in_all(shares, [&](CutShare& share) { return share.take(kv::CutStep::Hold, millis); }));
    TRY(in_all(shares, [](CutShare& share) { return share.take(kv::CutStep::Freeze); }));
    TRY(meanwhile());
    return in_all(shares, [](CutShare& share) { return share.take(kv::CutStep::Release); });
}

}  // namespace

Result<> open_at_one_moment(const Link& link, std::span<FrozenView> views, Duration lease,
                            const std::function<Result<>()>& meanwhile) {
    for (FrozenView& view : views)
        view = FrozenView::of(view.group);
    std::vector<CutShare> shares;
    const size_t each = (views.size() + kCutLinksMax - 1) / kCutLinksMax;
    for (size_t at = 0; at < views.size(); at += each)
        shares.emplace_back(link.impatient_twin(),
                            views.subspan(at, std::min(each, views.size() - at)));
    TRY(in_all(shares, [](CutShare& share) { return share.connect(); }));
    auto done = cut(shares, lease, meanwhile);
    if (!done)  // or the leases end
        std::ignore =
            in_all(shares, [](CutShare& share) { return share.take(kv::ViewStep::Close); });
    return done;
}

}  // namespace asterias::app
