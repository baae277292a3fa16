// The service Lease. The leader renews a lease, and knows what is left of it.
#include "core/store/lease.h"
#include "edge/etcd/services.h"

namespace asterias::edge_etcd {
namespace {

etcd::LeaseOrder order_of(const EtcdCall& call, int64_t id, etcd::Use use) {
    return {.id = id,
            .user = Bytes::copy(call.user().shown_name()),
            .is_only_own = !may(call.user(), use, {})};
}

// `action` receives the milliseconds that are left, or nullopt if the lease has ended.
template <typename Action>
void ask_timer(EtcdCall& call, kv::LeaseStep step, int64_t id, Action action) {
    call.parts().backend.run(
        kv::lease_command(kv::Facet::Etcd, step, etcd::timer_name(id)),
        call.then<kv::Reply>([action](EtcdCall& same, const kv::Reply& reply) mutable {
            // The timer of a lease that is being revoked in steps runs for a millisecond.
            const bool lasts = reply.items.size() == 2 && reply.items[1].integer >= 1000;
            action(same, lasts ? std::optional(reply.items[0].integer) : std::nullopt);
        }));
}

// The header has a revision from before the renewal, because a later one may have ended the lease.
void renew(EtcdCall& call, int64_t id) {
    const int64_t revision = call.parts().backend.revision();
    ask_timer(call, kv::LeaseStep::Renew, id,
              [id, revision](EtcdCall& same, std::optional<int64_t> left_ms) {
                  const etcd::LeaseResponse response{.id = id, .ttl = left_ms.value_or(0) / 1000};
                  same.answer(revision, etcd::encode(response));
              });
}

// A lease with many keys ends in several steps, and its client is answered after the last one.
void revoke_all_keys(EtcdCall& call, const etcd::LeaseOrder& order) {
    auto go_on =
        call.then<etcd::Stepped>([id = order.id](EtcdCall& same, const etcd::Stepped& step) {
            if (etcd::decode<etcd::Revoked>(step.message).value_or(etcd::Revoked()).has_more)
                return revoke_all_keys(same, {.id = id, .is_continued = true});
            same.answer(step.revision, {});
        });
    call.parts().backend.step(etcd::Step::Revoke, etcd::Effect::Frees, etcd::encode(order),
                              [has_begun = order.is_continued,
                               then = std::move(go_on)](Answered<etcd::Stepped> step) mutable {
                                  if (!step && has_begun) return then(etcd::kTimedOut());
                                  then(std::move(step));
                              });
}

// As in etcd, the user needs the right to write each key of the lease.
void revoke_own_keys(EtcdCall& call, etcd::LeaseOrder order) {
    order.wants_keys = true;
    const auto revoke = [order](EtcdCall& same, const etcd::Stepped& stepped) {
        const auto lease = etcd::decode<etcd::LeaseTimeToLiveResponse>(stepped.message, SIZE_MAX);
        if (!lease) return same.fail({Code::Internal, lease.error().context});
        for (const Bytes& key : lease->keys) {
            const etcd::KeyRange one = etcd::KeyRange::of(key);
            if (!may(same.user(), etcd::Use::Put, one) && !may(same.user(), etcd::Use::Delete, one))
                return same.fail(same.denial(key.view()));
        }
        revoke_all_keys(same, order);
    };
    call.parts().backend.step(etcd::Step::LeaseInfo, etcd::Effect::Reads, etcd::encode(order),
                              call.then<etcd::Stepped>(revoke));
}

}  // namespace

void serve_grant(EtcdCall& call, const Bytes& bytes) {
    const auto request = read_request<etcd::LeaseGrantRequest>(call, bytes);
    if (!request) return;
    if (!may_hold_leases(call.user())) return call.fail(call.denial({}));
    etcd::LeaseOrder order = order_of(call, request->id, etcd::Use::Put);
    order.ttl = request->ttl;
    pass_on(call, etcd::Step::Grant, etcd::Effect::Grows, etcd::encode(order));
}

void serve_revoke(EtcdCall& call, const Bytes& bytes) {
    const auto request = read_request<etcd::LeaseName>(call, bytes);
    if (!request) return;
    if (!may_hold_leases(call.user())) return call.fail(call.denial({}));
    const etcd::LeaseOrder order = order_of(call, request->id, etcd::Use::Delete);
    order.is_only_own ? revoke_own_keys(call, order) : revoke_all_keys(call, order);
}

void serve_keep_alive(EtcdCall& call, const Bytes& bytes) {
    const auto request = read_request<etcd::LeaseName>(call, bytes);
    if (!request) return;
    if (!may_hold_leases(call.user())) return call.fail(call.denial({}));
    const etcd::LeaseOrder order = order_of(call, request->id, etcd::Use::Put);
    if (!order.is_only_own) return renew(call, order.id);
    // The timer does not know the user of its lease.
    call.parts().backend.step(
        etcd::Step::LeaseInfo, etcd::Effect::Reads, etcd::encode(order),
        call.then<etcd::Stepped>(
            [id = order.id](EtcdCall& same, const auto&) { renew(same, id); }));
}

void serve_time_to_live(EtcdCall& call, const Bytes& bytes) {
    const auto request = read_request<etcd::LeaseTimeToLiveRequest>(call, bytes);
    if (!request) return;
    etcd::LeaseOrder order = order_of(call, request->id, etcd::Use::Read);
    order.wants_keys = request->keys;
    order.is_only_own &= request->keys;
    ask_timer(call, kv::LeaseStep::Look, order.id,
              [order](EtcdCall& same, std::optional<int64_t> left_ms) {
                  const auto answer = [left_ms](EtcdCall& still, const etcd::Stepped& stepped) {
                      auto response =
                          etcd::decode<etcd::LeaseTimeToLiveResponse>(stepped.message, SIZE_MAX);
                      if (!response) return still.fail({Code::Internal, response.error().context});
                      response->ttl = response->granted_ttl == 0 ? -1 : left_ms.value_or(0) / 1000;
                      still.answer(stepped.revision, etcd::encode(*response));
                  };
                  same.parts().backend.step(etcd::Step::LeaseInfo, etcd::Effect::Reads,
                                            etcd::encode(order), same.then<etcd::Stepped>(answer));
              });
}

void serve_leases(EtcdCall& call, const Bytes&) {
    pass_on(call, etcd::Step::Leases, etcd::Effect::Reads,
            etcd::encode(order_of(call, 0, etcd::Use::Read)));
}

}  // namespace asterias::edge_etcd
