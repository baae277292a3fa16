// A group whose state is a map, and whose log has one entry for each order. For tests only.
#pragma once

#include <map>

#include "core/standby/group.h"
#include "core/store/command.h"
#include "core/stream/types.h"

namespace asterias::standby {

struct ModelGroup {
    GroupId id{2};
    LogIndex last{};
    std::map<Bytes, Bytes> state{};

    catalogue::Boundary boundary() const {
        const auto found = state.find(catalogue::boundary_key(id));
        if (found == state.end()) return {};
        return catalogue::decode_boundary(found->second).value();
    }
    kv::Revision next_revision() const { return boundary().role.revision_of(last.next(), 0); }

    void apply(const std::vector<kv::Write>& writes) {
        last = last.next();
        for (const kv::Write& write : writes)
            if (!write.until.empty())
                state.erase(state.lower_bound(write.key), state.lower_bound(write.until));
            else if (write.record.empty())
                state.erase(write.key);
            else
                state[write.key] = write.record;
    }

    // Returns nothing if the order is refused.
    std::optional<Report> take(const Order& order) {
        kv::MapView view(state);
        const kv::Context context{1, HybridTime(1), next_revision(), nullptr, id, &view};
        const kv::Evaluation evaluation = evaluate(boundary(), command_of(order), context);
        apply(evaluation.writes);
        if (evaluation.reply.kind == kv::Reply::Kind::Error) return std::nullopt;
        return stream::decode<Report>(evaluation.reply.text).value();
    }
};

}  // namespace asterias::standby
