#include "sim/world/topics/readers.h"

namespace asterias::sim {
namespace {

constexpr const char* kReadersGroup = "readers";
constexpr int32_t kMemberSessionMs = 4000, kRoundMs = 3000;

}  // namespace

bool GroupMember::stays(Code code, std::string_view what) {
    if (code == Code::UnknownMemberId) id_.clear();
    if (code != Code::UnknownMemberId && code != Code::IllegalGeneration &&
        code != Code::RebalanceInProgress)
        return succeeds(code, what);
    next_ = Next::Join;
    return false;
}

void GroupMember::join() {
    ask(9,
        kafka::join_group::Request{
            kReadersGroup, kMemberSessionMs, kRoundMs, id_, {}, "sim", {{"turns"}}},
        [this](kafka::join_group::Response joined) {
            generation_ = joined.generation;
            leader_ = std::move(joined.leader);
            id_ = std::move(joined.member);
            members_ = std::move(joined.members);
            if (joined.code != Code::MemberIdRequired && stays(joined.code, "JoinGroup"))
                next_ = Next::Sync;
        });
}

// A share has one byte for each of its partitions.
void GroupMember::sync() {
    kafka::sync_group::Request request{kReadersGroup, generation_, id_};
    for (size_t member = 0; member < members_.size(); ++member) {
        std::string share;
        for (int32_t partition = 0; partition < kSimPartitions; ++partition)
            if (static_cast<size_t>(partition + generation_) % members_.size() == member)
                share += static_cast<char>(partition);
        request.shares.push_back({members_[member].id, Bytes::copy(share)});
    }
    ask(5, std::move(request), [this](const auto& response) {
        if (!stays(response.code, "SyncGroup")) return;
        ++books_.sites["topics.assigned"];
        positions_.clear();
        const Bytes& share = response.assignment;
        for (size_t i = 0; i < share.size(); ++i) {
            positions_[share[i]];
            if (books_.owners.try_emplace({leader_, generation_, share[i]}, id_).first->second !=
                id_)
                breaches_.emplace_back("two members have a partition in one generation");
        }
        next_ = Next::Read;
    });
}

void GroupMember::commit(int32_t partition, int64_t offset) {
    books_.offered.emplace(partition, offset);
    kafka::offset_commit::Request request{kReadersGroup, generation_, id_};
    request.topics = {{std::string(kSimTopic), {}, {{partition, offset}}}};
    ask(9, std::move(request), [this, partition, offset](const auto& response) {
        if (stays(code_of(response), "OffsetCommit")) books_.committed.emplace(partition, offset);
    });
}

void GroupMember::read_on(int32_t partition, std::optional<int64_t>& position) {
    if (!position)
        return fetch_offset(kReadersGroup, partition, [this, partition, &position](int64_t offset) {
            if (offset != -1 && !books_.offered.contains({partition, offset}))
                breaches_.emplace_back("the group has an offset that no member has committed");
            position = std::max<int64_t>(offset, 0);
        });
    if (!books_.committed.contains({partition, *position}) && prng_.chance(0.3))
        commit(partition, *position);
    fetch(partition, *position, [this, &position](Fetched fetched) {
        if (std::exchange(*position, fetched.reading.until) != fetched.reading.until)
            books_.history.readings.push_back(std::move(fetched.reading));
    });
}

void GroupMember::leave() {
    next_ = Next::Join;
    ask(2, kafka::leave_group::Request{kReadersGroup, std::exchange(id_, {})},
        [this](const auto& response) { stays(response.code, "LeaveGroup"); });
}

void GroupMember::work() {
    if (next_ == Next::Join) return join();
    if (next_ == Next::Sync) return sync();
    if (!books_.seen.stopping && prng_.chance(0.005)) return leave();
    if (prng_.chance(0.3))
        ask(4, kafka::heartbeat::Request{kReadersGroup, generation_, id_},
            [this](const auto& response) { stays(response.code, "Heartbeat"); });
    if (positions_.empty()) return;
    auto& [partition, position] =
        *std::next(positions_.begin(), static_cast<ptrdiff_t>(prng_.below(positions_.size())));
    if (partition < books_.partitions) read_on(partition, position);
}

void LogAuditor::work() {
    const auto partition = static_cast<int32_t>(books_.ends.size());
    if (books_.producers_done < books_.producers || partition == books_.partitions) return;
    fetch(partition, position_, [this, partition](Fetched fetched) {
        books_.history.log[partition].merge(fetched.reading.records);
        position_ = fetched.reading.until;
        if (position_ == fetched.end) books_.ends.push_back(std::exchange(position_, 0));
    });
}

}  // namespace asterias::sim
