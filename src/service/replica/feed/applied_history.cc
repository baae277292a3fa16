#include "service/replica/feed/applied_history.h"

#include "base/check.h"

namespace asterias::replica {

port::Task<Result<void>> AppliedHistory::load(port::Engine& engine, port::Shard& shard,
                                              LogIndex applied) {
    last_change_ = applied;
    const auto stored = co_await engine.get(shard, state_key_);
    if (!stored) co_return std::unexpected(stored.error());
    auto state = *stored ? feed::decode_state(**stored) : feed::HistoryState();
    if (!state) co_return std::unexpected(state.error());
    state_ = std::move(*state);
    co_return Result<void>{};
}

void AppliedHistory::note(const kv::Write& write) {
    if (write.key != state_key_) return;
    auto state = feed::decode_state(write.record);
    CHECK(state.has_value(), "a committed state of a history decodes");
    state_ = std::move(*state);
}

}  // namespace asterias::replica
