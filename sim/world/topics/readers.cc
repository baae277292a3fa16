#include "sim/world/topics/readers.h"

namespace asterias::sim {
namespace {

constexpr std::string_view kReadersGroup = "readers";
constexpr int32_t kMemberSessionMs = 4000, kRoundMs = 3000;

}  // namespace

kafka::Writer GroupMember::request_head() const {
    return std::move(kafka::Writer().text(kReadersGroup).i32(generation_).text(id_));
}

bool GroupMember::stays(Code code, std::string_view what) {
    if (code == Code::UnknownMemberId) id_.clear();
    if (code != Code::UnknownMemberId && code != Code::IllegalGeneration &&
        code != Code::RebalanceInProgress)
        return succeeds(code, what);
    next_ = Next::Join;
    return false;
}

void GroupMember::join() {
    kafka::Writer out;
    out.text(kReadersGroup).i32(kMemberSessionMs).i32(kRoundMs).text(id_).text("sim");
    ask(kafka::ApiKey::JoinGroup, 4, out.count(1).text("turns").bytes({}),
        [this](kafka::Reader& in) {
            in.i32();
            const Code code{in.i16()};
            generation_ = in.i32();
            in.text();
            leader_ = in.text().str();
            id_ = in.text().str();
            members_ = in.array([&in] { return std::pair{in.text(), in.bytes()}.first; });
            if (code != Code::MemberIdRequired && stays(code, "JoinGroup")) next_ = Next::Sync;
        });
}

// A share has one byte for each of its partitions.
void GroupMember::sync() {
    kafka::Writer out = request_head();
    out.count(members_.size());
    for (size_t member = 0; member < members_.size(); ++member) {
        std::string share;
        for (int32_t partition = 0; partition < kSimPartitions; ++partition)
            if (static_cast<size_t>(partition + generation_) % members_.size() == member)
                share += static_cast<char>(partition);
        out.text(members_[member]).bytes(Bytes::copy(share));
    }
    ask(kafka::ApiKey::SyncGroup, 0, out, [this](kafka::Reader& in) {
        if (!stays(Code{in.i16()}, "SyncGroup")) return;
        ++books_.sites["topics.assigned"];
        positions_.clear();
        const Bytes share = in.bytes();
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
    kafka::Writer out = request_head();
    out.count(1).text(kSimTopic).count(1).i32(partition).i64(offset).null_text();
    ask(kafka::ApiKey::OffsetCommit, 5, out, [this, partition, offset](kafka::Reader& in) {
        in.i32();
        if (stays(read_only_code(in), "OffsetCommit")) books_.committed.emplace(partition, offset);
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
    kafka::Writer out;
    out.text(kReadersGroup).text(std::exchange(id_, {}));
    next_ = Next::Join;
    ask(kafka::ApiKey::LeaveGroup, 0, out,
        [this](kafka::Reader& in) { stays(Code{in.i16()}, "LeaveGroup"); });
}

void GroupMember::work() {
    if (next_ == Next::Join) return join();
    if (next_ == Next::Sync) return sync();
    if (!books_.seen.stopping && prng_.chance(0.005)) return leave();
    if (prng_.chance(0.3)) {
        kafka::Writer out = request_head();
        ask(kafka::ApiKey::Heartbeat, 0, out,
            [this](kafka::Reader& in) { stays(Code{in.i16()}, "Heartbeat"); });
    }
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
