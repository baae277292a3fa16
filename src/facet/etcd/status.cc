#include "facet/etcd/status.h"

#include "core/store/command.h"
#include "facet/etcd/steps.h"

namespace asterias::etcd {

kv::Command status_command() { return command_of(Step::Size, Effect::Reads); }

Result<admin::EtcdStatus> status_in(const kv::Reply& reply) {
    const auto stepped = stepped_in(reply);
    if (!stepped || !*stepped) return fail(Errc::Unavailable, reply.text.str());
    const auto size = TRY(decode<Size>((*stepped)->message));
    const auto whole = [](int64_t number) { return static_cast<uint64_t>(number); };
    return admin::EtcdStatus{.revision = whole((*stepped)->revision),
                             .compacted = whole(size.compacted),
                             .is_sweeping = size.is_sweeping,
                             .keys = whole(size.keys),
                             .leases = whole(size.leases),
                             .present_bytes = whole(size.present_bytes),
                             .history_bytes = whole(size.bytes - size.present_bytes)};
}

Gauge& connections_gauge(Registry& registry) {
    return registry.gauge("asterias_etcd_connections", "Connections to the etcd port.");
}

Gauge& watches_gauge(Registry& registry) {
    return registry.gauge("asterias_etcd_watches", "Watches on the etcd port.");
}

}  // namespace asterias::etcd
