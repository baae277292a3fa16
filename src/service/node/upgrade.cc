// The level of the cluster (core/store/level.h): which one each node knows, and the order that
// releases the newest. Leaders go by the catalogue, so a level holds from the moment at which it is
// committed.
#include "core/store/level.h"
#include "port/sync.h"
#include "service/node/calls.h"
#include "service/node/json.h"
#include "service/node/node.h"

namespace asterias::node {
namespace {

constexpr Duration kUpgradeAnswerTime = seconds(2);

// The last start of a version that keeps the indexes up to date.
Bytes indexed_key() { return kv::meta_key(GroupId(0), "indexed"); }

std::string number_of(kv::Level level) { return number(static_cast<uint64_t>(level)); }

Result<kv::Level> read_level(const Bytes& answer) {
    if (answer.empty()) return fail(Errc::Corrupt, "the answer is not a level");
    return static_cast<kv::Level>(answer.view()[0]);
}

// A node that joined, or took the place of a lost one, after `asked` had answered may run any
// version.
Result<catalogue::Catalogue> release(const catalogue::Catalogue& now,
                                     const std::vector<catalogue::Member>& asked) {
    for (const catalogue::Member& member : now.nodes)
        if (std::ranges::none_of(asked, [&member](const catalogue::Member& other) {
                return other.node == member.node && other.life == member.life;
            }))
            return fail(Errc::Conflict, "node " + to_string(member.node) +
                                            " has just joined, so nothing was changed. Run "
                                            "asterias upgrade finalize again");
    return released(now, kv::kNewestLevel);
}

}  // namespace

// Replicas keep counts and samples of their keys beside the records. The first release does not
// know them: if it ran here since, they are outdated, and a walk over all keys makes them anew.
port::Task<Result<void>> Node::check_indexes() {
    if (identity_.founding.level > kv::Level::Strings) co_return Result<void>{};
    const auto last = co_await engine_->get(*shards_[0], indexed_key());
    if (!last) co_return std::unexpected(last.error());
    wire::Writer before, now;
    before.u64(identity_.earlier.empty() ? 0 : identity_.earlier.back().value);
    now.u64(identity_.incarnation.value);
    port::EngineBatch batch;
    if (!*last || **last != before.take()) {
        const auto all = static_cast<char>(kv::Space::Census);
        batch.del_range(Bytes::copy({&all, 1}), kv::after_prefix(Bytes::copy({&all, 1})));
    }
    batch.put(indexed_key(), now.take());
    // On a full disk the next start does it.
    if (const auto written = engine_->write(batch);
        !written && written.error().code != Errc::NoSpace)
        co_return std::unexpected(written.error());
    co_return Result<void>{};
}

port::Task<Result<std::string>> Node::upgrade(bool finalize) {
    if (!started_ || access_.closing())
        co_return fail(Errc::Unavailable, "the node is starting or stopping");
    std::string nodes, behind;
    const auto members = keyspaces().nodes;
    const auto answers = co_await access_.call_all(members, kLevel, {}, kUpgradeAnswerTime);
    if (access_.closing()) co_return fail(Errc::Closed, "this node is stopping");
    for (size_t i = 0; i < members.size(); ++i) {
        const catalogue::Member& member = members[i];
        const auto level =
            answers[i] ? read_level(*answers[i]) : std::unexpected(answers[i].error());
        nodes += (nodes.empty() ? "" : ",") + ("{\"node\":" + number(member.node.value)) +
                 (level ? ",\"knows\":" + number_of(*level)
                        : ",\"error\":" + quoted(level.error().context)) +
                 "}";
        if (!level || *level < kv::kNewestLevel)
            behind += (behind.empty() ? "node " : ", node ") + to_string(member.node) +
                      (level ? " runs an earlier version"
                             : " does not answer (" + level.error().context + ")");
    }
    kv::Level level = keyspaces().level;
    if (finalize && level < kv::kNewestLevel) {
        if (!behind.empty())
            co_return fail(Errc::Conflict, behind +
                                               ". Every node has to run this version first, so "
                                               "nothing was changed");
        const auto changed = co_await access_.change_catalogue(
            [&members](const catalogue::Catalogue& now) { return release(now, members); });
        if (!changed) co_return std::unexpected(changed.error());
        level = changed->level;
        log_.info("the formats of this version are released (level " + number_of(level) + ")");
    }
    co_return "{\"level\":" + number_of(level) + ",\"newest\":" + number_of(kv::kNewestLevel) +
        ",\"finalized\":" + (level == kv::kNewestLevel ? "true" : "false") + ",\"nodes\":[" +
        nodes + "]}";
}

}  // namespace asterias::node
