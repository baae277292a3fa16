#include "service/fragment/check.h"

#include "core/catalogue/fragments.h"
#include "service/fragment/stripes.h"

namespace asterias::fragment {
namespace {

class Check {
public:
    Check(node::ClusterAccess& access, bool repairs) : access_(access), repairs_(repairs) {}

    // Returns the most bytes that one node has read. The rows outlive the task.
    port::Task<Result<uint64_t>> read_rows(GroupId group, std::span<const chunk::Row> rows) {
        std::vector<port::Task<Result<>>> checks;
        std::map<NodeId, uint64_t> bytes;
        uint64_t most = 0;
        for (const chunk::Row& row : rows) {
            if (!row.stripe) continue;
            checks.push_back(check({group, row.place}, *row.stripe));
            for (const chunk::Fragment& fragment : row.stripe->fragments)
                most = std::max(most, bytes[fragment.node] += row.stripe->fragment_bytes());
        }
        for (const auto checked = co_await access_.run_all(std::move(checks));
             const Result<>& one : checked)
            CO_TRY(one);
        co_return most;
    }

    Damage damage;

private:
    static constexpr Duration kReadTime = seconds(40), kRebuildTime = seconds(15);
    static constexpr size_t kBlobsKept = 100;

    // Returns the nodes that lack their fragment. A node checks all of it before it sends a byte.
    port::Task<Result<std::vector<NodeId>>> find_lacking(Chunk chunk, chunk::Stripe stripe) {
        std::vector<port::Task<Result<Bytes>>> loads;
        loads.reserve(stripe.fragments.size());
        for (size_t i = 0; i < stripe.fragments.size(); ++i) {
            const ToLoad wanted{chunk.name_of(stripe, i), {0, 1}, !repairs_};
            loads.push_back(call_holder(access_, wanted.name.fragment.node, kLoadCall,
                                        members::encode(wanted), kReadTime));
        }
        const auto answers = co_await access_.run_all(std::move(loads));
        std::vector<NodeId> lacking;
        for (size_t i = 0; i < answers.size(); ++i) {
            const NodeId node = stripe.fragments[i].node;
            if (answers[i] || access_.catalogue()->has_removed(node)) continue;
            const Error& error = answers[i].error();
            if (error.code == Errc::Timeout) co_return fail(Errc::Unavailable, error.context);
            if (error.code == Errc::NotFound) lacking.push_back(node);
        }
        co_return lacking;
    }

    // The fragments of a chunk that was deleted or changed are missing for a good reason.
    port::Task<Result<bool>> is_present(Chunk chunk, chunk::Stripe stripe) {
        const chunk::ListRows one{chunk.place, true, 1};
        const auto rows = CO_TRY(co_await list_rows(access_, chunk.group, one)).items;
        co_return !rows.empty() && rows[0].stripe && rows[0].stripe->fragments == stripe.fragments;
    }

    port::Task<Result<>> check(Chunk chunk, chunk::Stripe stripe) {
        std::vector<NodeId> lacking = CO_TRY(co_await find_lacking(chunk, stripe));
        if (lacking.empty()) co_return Result<>();
        if (!CO_TRY(co_await is_present(chunk, stripe))) co_return Result<>();
        const size_t found = lacking.size();
        damage.fragments += found;
        for (const NodeId node : lacking)
            damage.nodes.insert(node.value);
        if (found > stripe.code.parity) {
            if (damage.lost_blobs.size() < kBlobsKept) damage.lost_blobs.insert(chunk.place.blob);
            co_return Result<>();
        }
        for (const Instant end = access_.now() + kRebuildTime;
             repairs_ && !has_waited_in_vain_ && !lacking.empty() && !access_.closing();) {
            co_await access_.pause(milliseconds(50));
            lacking = CO_TRY(co_await find_lacking(chunk, stripe));
            if (!CO_TRY(co_await is_present(chunk, stripe))) lacking.clear();
            has_waited_in_vain_ |= access_.now() > end;
        }
        if (lacking.empty()) damage.rebuilt += found;
        co_return Result<>();
    }

    node::ClusterAccess& access_;
    const bool repairs_;
    bool has_waited_in_vain_ = false;
};

}  // namespace

port::Task<Result<Damage>> read_all(node::ClusterAccess& access,
                                    std::function<std::optional<uint64_t>()> pace, bool repairs) {
    constexpr size_t kRowsAtOnce = 8;
    const node::CataloguePtr known = access.catalogue();
    if (!fragment_use_of(*known)) co_return Damage();
    Check check(access, repairs);
    for (const catalogue::Keyspace& keyspace : known->keyspaces)
        for (std::optional call = chunk::ListRows(); call && kv::is_chunks(keyspace.facet());) {
            const auto page = CO_TRY(co_await list_rows(access, keyspace.group(), *call));
            call = call_after(page, *call);
            for (std::span rest(page.items); !rest.empty() && !access.closing();) {
                const auto rows = rest.first(std::min(rest.size(), kRowsAtOnce));
                rest = rest.subspan(rows.size());
                const std::optional<uint64_t> rate = pace();
                if (!rate) co_return fail(Errc::Cancelled, "the check was cancelled");
                const Instant began = access.now();
                const uint64_t bytes = CO_TRY(co_await check.read_rows(keyspace.group(), rows));
                if (*rate > 0)
                    co_await access.pause(began + microseconds(bytes * 1'000'000 / *rate) -
                                          access.now());
            }
        }
    co_return std::move(check.damage);
}

}  // namespace asterias::fragment
