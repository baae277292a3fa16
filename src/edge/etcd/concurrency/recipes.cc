// The services v3lock and v3election. They use the keys that the package `concurrency` of etcd's Go
// client uses, so both kinds of clients can share a lock or an election:
// 1. A candidate for NAME puts the key NAME/LEASE, with the lease in hexadecimal digits.
// 2. The candidate whose key was created first holds the lock, or leads.
// 3. Each other candidate waits for the deletion of the key that was created last before its own.
#include <array>
#include <charconv>

#include "edge/etcd/concurrency/waiter.h"
#include "edge/etcd/services.h"
#include "edge/shared/gateway.h"
#include "proto/etcd/services.h"

namespace asterias::edge_etcd {
namespace {

constexpr int64_t kSessionSeconds = 60;  // of the lease that a request without one receives

Bytes key_of_candidate(const Bytes& name, int64_t lease) {
    std::array<char, 20> digits{};
    char* end = std::to_chars(digits.data(), digits.data() + digits.size(), lease, 16).ptr;
    return Bytes::copy((name.str() + '/').append(digits.data(), end));
}

etcd::RequestOp range_op(etcd::RangeRequest request) {
    request.keys_only = true;
    return {.request_range = std::make_unique<etcd::RangeRequest>(std::move(request))};
}

etcd::RequestOp put_op(etcd::PutRequest request) {
    return {.request_put = std::make_unique<etcd::PutRequest>(std::move(request))};
}

etcd::RequestOp delete_op(const Bytes& key) {
    return {.request_delete_range = std::make_unique<etcd::DeleteRangeRequest>(key)};
}

etcd::TxnRequest while_candidate(const etcd::LeaderKey& leader, etcd::RequestOp operation) {
    etcd::TxnRequest txn;
    txn.compare = {{.target = etcd::Compare::Target::Create,
                    .key = leader.key,
                    .create_revision = leader.rev}};
    txn.success.push_back(std::move(operation));
    return txn;
}

bool has_succeeded(const etcd::Stepped& stepped) {
    const auto txn = etcd::decode<etcd::TxnResponse>(stepped.message);
    return txn && txn->succeeded;
}

// The key that each range of a transaction has found first. A key that is absent has zeros.
std::array<etcd::KeyValue, 2> keys_found(const etcd::Stepped& stepped) {
    const auto txn = etcd::decode<etcd::TxnResponse>(stepped.message).value_or(etcd::TxnResponse());
    std::array<etcd::KeyValue, 2> keys;
    size_t count = 0;
    for (const etcd::ResponseOp& op : txn.responses)
        if (op.response_range && count < keys.size())
            keys[count++] =
                op.response_range->kvs.empty() ? etcd::KeyValue() : op.response_range->kvs.front();
    return keys;
}

// Runs a transaction that writes, with the rights of the call's user. `done` runs even if the call
// has ended, but not if this function fails the call.
void transact(EtcdCall& call, const etcd::TxnRequest& txn, Done<etcd::Stepped> done,
              Backend::TimeoutKind timeout_kind = Backend::TimeoutKind::Usual) {
    etcd::Effect effect = etcd::Effect::Frees;
    std::optional<Bytes> denied;
    etcd::for_each_use(txn, [&](etcd::Use use, const etcd::KeyRange& range) {
        if (!denied && !may(call.user(), use, range)) denied = range.first;
        if (use == etcd::Use::Put) effect = etcd::Effect::Grows;
    });
    if (denied) return call.fail(as_in_recipes(call.denial(denied->view())));
    if (effect == etcd::Effect::Grows && !call.parts().gateway.admits_growth(call.user()))
        return call.fail(as_in_recipes(etcd::kNoSpace.status()));
    const bool is_only_own = !may(call.user(), etcd::Use::Put, {});
    call.parts().backend.step(
        etcd::command_of(etcd::Step::Txn, effect, etcd::encode(txn),
                         Bytes::copy(is_only_own ? call.user().shown_name() : "")),
        std::move(done), timeout_kind);
}

// Like EtcdCall::then(), with the codes that errors have in these services.
template <typename Action>
Done<etcd::Stepped> then_in_recipe(EtcdCall& call, Action action) {
    return [then = call.then<etcd::Stepped>(std::move(action))](
               Answered<etcd::Stepped> stepped) mutable {
        if (!stepped) stepped.error() = as_in_recipes(std::move(stepped.error()));
        then(std::move(stepped));
    };
}

void answer_with_revision(EtcdCall& call, const etcd::Stepped& stepped) {
    call.answer(stepped.revision, {});
}

// A Lock or Campaign call. If it ends before it has won, its key is withdrawn.
class Candidate final : public Waiter {
public:
    enum class Kind : uint8_t { Lock, Campaign };

    Candidate(EtcdCall& owner, Kind kind, etcd::LeaderKey own)
        : Waiter(owner, candidates_of(own.name)),
          kind_(kind),
          own_(std::move(own)),
          timeout_(owner.parts().gateway.shard) {}
    ~Candidate() override {
        if (put_revision_ > 0) parts().withdrawals.add(own_.key, put_revision_);
    }

    // The key is put even if it exists. A client may repeat a call that has ended, and the new
    // revision keeps the withdrawal of that call from deleting the key of this one.
    // The put outlasts a call that times out, because only its reply shows what to withdraw.
    void enter(const Bytes& value) {
        etcd::TxnRequest txn;
        txn.success.push_back(put_op({.key = own_.key, .value = value, .lease = own_.lease}));
        txn.success.push_back(range_op({.key = own_.key}));
        txn.success.push_back(range_op(first_of(candidates())));
        timeout_.start(parts().gateway.options.command_timeout,
                       [this] { call().fail(etcd::kTimedOut.status()); });
        transact(
            call(), txn,
            [this, owner = call().weak(), &withdrawals = parts().withdrawals,
             key = own_.key](const Answered<etcd::Stepped>& put) {
                const bool lasts = owner.get() && !owner.get()->is_finished();
                if (lasts) timeout_.cancel();
                if (!put) return lasts ? call().fail(as_in_recipes(put.error())) : void();
                const auto [mine, first] = keys_found(*put);
                const bool is_first = first.key == key;
                // If the lease was first before this call, its client may be using the lock.
                if (!lasts && (mine.version == 1 || !is_first)) withdrawals.add(key, put->revision);
                if (!lasts) return;
                own_.rev = mine.create_revision;
                if (is_first) return win(put->revision);
                put_revision_ = put->revision;
                look(0);
            },
            Backend::TimeoutKind::Lasting);
    }

private:
    void look(int64_t) override {
        etcd::RangeRequest before = first_of(candidates());
        before.sort_order = etcd::RangeRequest::Order::Descend;
        before.max_create_revision = own_.rev - 1;
        etcd::TxnRequest txn;
        txn.success.push_back(range_op({.key = own_.key}));
        txn.success.push_back(range_op(before));
        read(etcd::Step::Txn, etcd::encode(txn), 0, [this](const etcd::Stepped& found) {
            const auto [mine, last] = keys_found(found);
            if (mine.create_revision != own_.rev) return lose();
            if (last.key.empty()) return check_lease(mine.mod_revision, found.revision);
            await(etcd::KeyRange::of(last.key), For::Deletion, found.revision);
            await(etcd::KeyRange::of(own_.key), For::Deletion, found.revision);
        });
    }

    // A restore or a recovery ends all leases at once, but their keys are deleted one by one.
    void check_lease(int64_t mod_revision, int64_t revision) {
        read(etcd::Step::LeaseInfo, etcd::encode(etcd::LeaseOrder{.id = own_.lease}), 0,
             [this, mod_revision, revision](const etcd::Stepped& found) {
                 const auto lease = etcd::decode<etcd::LeaseTimeToLiveResponse>(found.message);
                 if (!lease || lease->granted_ttl == 0) return lose();
                 mod_revision == put_revision_ ? win(revision) : claim();
             });
    }

    // Another call with this lease has put the key since, and its withdrawal may be on its way. A
    // new revision makes that withdrawal miss, and a put that finds the key first leads to none.
    void claim() {
        const etcd::PutRequest put{.key = own_.key, .ignore_value = true, .ignore_lease = true};
        transact(call(), while_candidate(own_, put_op(put)),
                 then_in_recipe(call(), [this](EtcdCall&, const etcd::Stepped& stepped) {
                     has_succeeded(stepped) ? win(stepped.revision) : lose();
                 }));
    }

    void lose() {
        call().fail((kind_ == Kind::Lock ? etcd::kSessionExpired : etcd::kNotElected).status());
    }

    void win(int64_t revision) {
        put_revision_ = 0;
        call().answer(revision, kind_ == Kind::Lock
                                    ? etcd::encode(etcd::LockResponse{.key = own_.key})
                                    : etcd::encode(etcd::CampaignResponse{.leader = own_}));
    }

    const Kind kind_;
    etcd::LeaderKey own_;
    int64_t put_revision_ = 0;  // 0 while there is nothing to withdraw
    edge::Timer timeout_;       // of the put
};

void stand(EtcdCall& call, Candidate::Kind kind, const etcd::CampaignRequest& request) {
    const Bytes key = key_of_candidate(request.name, request.lease);
    // A candidate that is withdrawn deletes its key.
    if (!may(call.user(), etcd::Use::Delete, etcd::KeyRange::of(key)) ||
        !may_hold_leases(call.user()))
        return call.fail(as_in_recipes(call.denial(key.view())));
    if (request.lease != 0) {
        auto candidate = std::make_unique<Candidate>(
            call, kind, etcd::LeaderKey{request.name, key, 0, request.lease});
        Candidate& kept = *candidate;
        call.keep(std::move(candidate));
        return kept.enter(request.value);
    }
    const etcd::LeaseOrder order{.ttl = kSessionSeconds,
                                 .user = Bytes::copy(call.user().shown_name())};
    call.parts().backend.step(
        etcd::Step::Grant, etcd::Effect::Grows, etcd::encode(order),
        then_in_recipe(call, [kind, request](EtcdCall& same, const etcd::Stepped& stepped) {
            const auto granted = etcd::decode<etcd::LeaseResponse>(stepped.message);
            if (!granted) return same.fail({Code::Internal, granted.error().context});
            stand(same, kind, {request.name, granted->id, request.value});
        }));
}

std::optional<etcd::KeyValue> leader_in(const etcd::Stepped& stepped) {
    const auto found = etcd::decode<etcd::RangeResponse>(stepped.message);
    return found && !found->kvs.empty() ? std::optional(found->kvs.front()) : std::nullopt;
}

// An Observe call. It reads the election as of each revision that may have changed the leader or
// its value, so it reports all of them in order, unless they are compacted first.
class Observer final : public Waiter {
public:
    using Waiter::Waiter;

    void look(int64_t revision) override {
        etcd::RangeRequest request = first_of(candidates());
        request.revision = revision;
        read(etcd::Step::Range, etcd::encode(request), revision,
             [this, revision](const etcd::Stepped& found) {
                 const int64_t seen = revision > 0 ? revision : found.revision;
                 const auto leader = leader_in(found);
                 if (!leader) return await(candidates(), For::AnyChange, seen);
                 const std::pair state(Bytes::copy(leader->key.view()), leader->mod_revision);
                 if (std::exchange(reported_, state) != state)
                     call().send(seen, etcd::encode(etcd::LeaderResponse{.kv = leader}));
                 await(etcd::KeyRange::of(leader->key), For::AnyChange, seen);
             });
    }

private:
    std::pair<Bytes, int64_t> reported_;
};

// Returns nothing after it has failed the call.
std::optional<etcd::KeyRange> readable_election(EtcdCall& call, const Bytes& bytes) {
    const auto request = read_request<etcd::LeaderRequest>(call, bytes);
    if (!request) return std::nullopt;
    etcd::KeyRange candidates = candidates_of(request->name);
    if (may(call.user(), etcd::Use::Read, candidates)) return candidates;
    call.fail(as_in_recipes(call.denial(candidates.first.view())));
    return std::nullopt;
}

}  // namespace

void serve_lock(EtcdCall& call, const Bytes& bytes) {
    if (const auto request = read_request<etcd::LockRequest>(call, bytes))
        stand(call, Candidate::Kind::Lock, {request->name, request->lease});
}

void serve_unlock(EtcdCall& call, const Bytes& bytes) {
    const auto request = read_request<etcd::UnlockRequest>(call, bytes);
    if (!request) return;
    etcd::TxnRequest txn;
    txn.success.push_back(delete_op(request->key));
    transact(call, txn, then_in_recipe(call, answer_with_revision));
}

void serve_campaign(EtcdCall& call, const Bytes& bytes) {
    if (const auto request = read_request<etcd::CampaignRequest>(call, bytes))
        stand(call, Candidate::Kind::Campaign, *request);
}

void serve_proclaim(EtcdCall& call, const Bytes& bytes) {
    const auto request = read_request<etcd::ProclaimRequest>(call, bytes);
    if (!request) return;
    if (!request->leader) return call.fail(etcd::kLeaderKeyMissing.status());
    const etcd::LeaderKey& leader = *request->leader;
    const etcd::PutRequest put{.key = leader.key,
                               .value = request->value,
                               .lease = leader.lease,
                               .ignore_lease = leader.lease == 0};
    transact(call, while_candidate(leader, put_op(put)),
             then_in_recipe(call, [](EtcdCall& same, const etcd::Stepped& stepped) {
                 has_succeeded(stepped) ? answer_with_revision(same, stepped)
                                        : same.fail(etcd::kNotElected.status());
             }));
}

void serve_resign(EtcdCall& call, const Bytes& bytes) {
    const auto request = read_request<etcd::ResignRequest>(call, bytes);
    if (!request) return;
    if (!request->leader) return call.fail(etcd::kLeaderKeyMissing.status());
    transact(call, while_candidate(*request->leader, delete_op(request->leader->key)),
             then_in_recipe(call, answer_with_revision));
}

void serve_leader(EtcdCall& call, const Bytes& bytes) {
    const auto candidates = readable_election(call, bytes);
    if (!candidates) return;
    call.parts().backend.step(
        etcd::Step::Range, etcd::Effect::Reads, etcd::encode(first_of(*candidates)),
        then_in_recipe(call, [](EtcdCall& same, const etcd::Stepped& found) {
            const auto leader = leader_in(found);
            if (!leader) return same.fail(etcd::kNoneElected.status());
            if (!same.may_send(found.message.size())) return same.repeat();
            same.answer(found.revision, etcd::encode(etcd::LeaderResponse{.kv = leader}));
        }));
}

void serve_observe(EtcdCall& call, const Bytes& bytes) {
    const auto candidates = readable_election(call, bytes);
    if (!candidates) return;
    auto observer = std::make_unique<Observer>(call, *candidates);
    Observer& kept = *observer;
    call.keep(std::move(observer));
    kept.look(0);
}

}  // namespace asterias::edge_etcd
