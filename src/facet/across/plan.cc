#include "facet/across/plan.h"

#include <algorithm>
#include <map>
#include <span>

#include "core/store/evaluation.h"
#include "facet/keys/operations.h"
#include "facet/script/call.h"

namespace asterias::across {
namespace {

using kv::Op;
using Homes = std::map<GroupId, std::vector<size_t>>;  // the places of the keys in a command

bool is_separable(Op op) {
    return op == Op::MGet || op == Op::MSet || op == Op::Del || op == Op::Exists ||
           op == Op::Version || op == Op::Flush;
}

Homes homes_of(const kv::Command& command, const Places& places) {
    Homes homes;
    for (size_t i = 0; i < command.keys.size(); ++i)
        homes[places.of_key(command.keys[i].view())].push_back(i);
    if (command.keys.empty())
        for (const GroupId group : places.of_keyless(command))
            homes[group];
    return homes;
}

// As a command of a batch, with some of the keys.
kv::Command piece_of(const kv::Command& whole, Op op, const std::vector<size_t>& keys) {
    kv::Command piece{.op = op, .database = whole.database};
    for (const size_t i : keys)
        piece.keys.push_back(whole.keys[i]);
    if (op != whole.op) return piece;
    piece.flags = whole.flags;
    piece.number = whole.number;
    piece.number2 = whole.number2;
    if (op != Op::MSet) piece.values = whole.values;
    for (size_t i = 0; op == Op::MSet && i < keys.size(); ++i)
        piece.values.push_back(whole.values[keys[i]]);
    return piece;
}

}  // namespace

class Divider {
public:
    explicit Divider(Plan& plan) : plan_(plan) {}

    void add(const kv::Command& command, const Homes& homes) {
        const bool only_locks =
            plan_.is_entangled_ && command.op != Op::IfVersion && command.op != Op::Flush;
        if (only_locks && command.keys.empty()) return;
        Plan::Answer answer{command.op, command.keys.size()};
        for (const auto& [group, keys] : homes) {
            Growing& part = parts_[group];
            part.batch.push_back(piece_of(command, only_locks ? Op::Exists : command.op, keys));
            if (command.op != Op::IfVersion) answer.pieces.push_back({group, part.replies++, keys});
        }
        if (kv::makes_errors_fatal(command))
            plan_.fatal_from_ = std::min(plan_.fatal_from_, plan_.answers_.size());
        if (command.op != Op::IfVersion) plan_.answers_.push_back(std::move(answer));
    }

    void finish() {
        for (auto& [group, part] : parts_)
            plan_.parts_.push_back({group, std::move(part.batch)});
    }

private:
    struct Growing {
        std::vector<kv::Command> batch;
        size_t replies = 0;
    };
    Plan& plan_;
    std::map<GroupId, Growing> parts_;
};

std::variant<Plan, kv::Reply> Plan::make(const kv::Command& command, const Places& places) {
    size_t keys = 0;
    command.for_each_key([&keys](const Bytes&) { ++keys; });
    if (keys > kv::kKeysMax) return kv::Reply::error(kv::kTooManyKeys);
    Plan plan;
    plan.is_batch_ = command.op == Op::Batch;
    const auto commands = plan.is_batch_ ? std::span(command.batch) : std::span(&command, 1);
    std::vector<Homes> homes;
    size_t pieces = 0;
    for (const kv::Command& one : commands) {
        const size_t groups = homes.emplace_back(homes_of(one, places)).size();
        if (groups > 1 && kv::uses_scripts(one)) return kv::Reply::error(kScriptCrosses);
        plan.is_entangled_ |= groups > 1 && !is_separable(one.op);
        pieces += groups;
        if (pieces > 4 * kv::kKeysMax) return kv::Reply::error(kv::kFlushedTooMuch);
    }
    if (plan.is_entangled_ && kv::uses_scripts(command)) return kv::Reply::error(kScriptEntangled);
    Divider divider(plan);
    for (size_t i = 0; i < commands.size(); ++i)
        divider.add(commands[i], homes[i]);
    divider.finish();
    return plan;
}

kv::Reply Plan::merge_one(const Answer& answer, std::vector<kv::Reply>& replies) const {
    const auto reply_of = [&](const Piece& piece) -> kv::Reply& {
        const auto part = std::ranges::lower_bound(parts_, piece.group, {}, &Part::group);
        return replies[part - parts_.begin()].items.at(piece.at);
    };
    for (const Piece& piece : answer.pieces)
        if (reply_of(piece).kind == kv::Reply::Kind::Error) return std::move(reply_of(piece));
    if (answer.pieces.size() == 1 || answer.op == Op::MSet || answer.op == Op::Flush)
        return std::move(reply_of(answer.pieces.front()));
    const bool counts = answer.op == Op::Del || answer.op == Op::Exists;
    kv::Reply merged = counts ? kv::Reply::number(0) : kv::Reply::list();
    merged.items.resize(counts ? 0 : answer.keys);
    for (const Piece& piece : answer.pieces) {
        kv::Reply& reply = reply_of(piece);
        merged.integer += reply.integer;
        for (size_t i = 0; !counts && i < piece.keys.size(); ++i)
            merged.items[piece.keys[i]] = std::move(reply.items.at(i));
    }
    return merged;
}

kv::Reply Plan::merge(std::vector<kv::Reply> replies) const {
    if (!is_batch_) return merge_one(answers_.front(), replies);
    kv::Reply merged = kv::Reply::list();
    for (size_t i = 0; i < answers_.size(); ++i) {
        kv::Reply reply = merge_one(answers_[i], replies);
        if (i >= fatal_from_ && reply.kind == kv::Reply::Kind::Error) return reply;
        merged.items.push_back(std::move(reply));
    }
    return merged;
}

std::vector<kv::Command> versions_of(const std::vector<kv::Command>& batch) {
    std::vector<kv::Command> versions;
    for (const kv::Command& command : batch)
        if (!command.keys.empty())
            versions.push_back(
                {.op = Op::Version, .database = command.database, .keys = command.keys});
    return versions;
}

}  // namespace asterias::across
