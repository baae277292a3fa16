#include "facet/across/plan.h"

#include <algorithm>
#include <span>

#include "base/mutant.h"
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
    if (command.facet != kv::Facet::None) return {{places.of_keyless(command).front(), {0}}};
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

GroupId Places::of_first_key(const kv::Command& command) const {
    if (command.facet != kv::Facet::None) return of_keyless(command).front();
    if (!command.keys.empty()) return of_key(command.keys.front().view());
    return of_first_key(*std::ranges::find_if(command.batch, &kv::Command::first_key));
}

class Divider {
public:
    explicit Divider(Plan& plan) : plan_(plan) {}

    void add(const kv::Command& command, const Homes& homes) {
        const bool is_of_facet = command.facet != kv::Facet::None;
        if (is_of_facet) {
            const GroupId group = facet_groups_[command.facet] = homes.begin()->first;
            plan_.facet_replies_[replies_] = {group, parts_[group].replies};
        }
        replies_ += command.op != Op::IfVersion;
        const bool only_locks = plan_.is_entangled_ && command.op != Op::IfVersion &&
                                command.op != Op::Flush && !is_of_facet;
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
        // Every transaction locks the facets in the same order, so none waits in a circle.
        for (const auto& [facet, group] : facet_groups_) {
            const auto own = std::ranges::find(plan_.parts_, group, &Plan::Part::group);
            std::rotate(own, own + 1, plan_.parts_.end());
            ++plan_.facets_;
            plan_.fatal_from_ = 0;
        }
    }

private:
    struct Growing {
        std::vector<kv::Command> batch;
        size_t replies = 0;
    };
    Plan& plan_;
    std::map<GroupId, Growing> parts_;
    std::map<kv::Facet, GroupId> facet_groups_;
    size_t replies_ = 0;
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

size_t Plan::part_of(GroupId group) const {
    const auto others = std::span(parts_).first(parts_.size() - facets_);
    for (size_t i = others.size(); i < parts_.size(); ++i)
        if (parts_[i].group == group) return i;
    return std::ranges::lower_bound(others, group, {}, &Part::group) - others.begin();
}

std::optional<kv::Reply> Plan::fatal_error_in(const std::vector<kv::Reply>& replies) const {
    if (facets_ == 0 || MUTANT(across_error_leaves_message)) return std::nullopt;
    for (const kv::Reply& part : replies)
        for (const kv::Reply& reply : part.items)
            if (reply.kind == kv::Reply::Kind::Error) return reply;
    return std::nullopt;
}

kv::Reply Plan::with_facet(kv::Reply evaluated, std::vector<kv::Reply> replies) const {
    if (facets_ == 0 || evaluated.kind != kv::Reply::Kind::Array) return evaluated;
    if (auto error = fatal_error_in({evaluated})) return std::move(*error);
    for (const auto& [place, piece] : facet_replies_)
        evaluated.items.insert(evaluated.items.begin() + static_cast<ptrdiff_t>(place),
                               std::move(replies[part_of(piece.group)].items.at(piece.at)));
    return evaluated;
}

kv::Reply Plan::merge_one(const Answer& answer, std::vector<kv::Reply>& replies) const {
    const auto reply_of = [&](const Piece& piece) -> kv::Reply& {
        return replies[part_of(piece.group)].items.at(piece.at);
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
