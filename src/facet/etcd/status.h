// facet/etcd/status.h: what `asterias etcd status` reads of the store, and of the doors of a node.
// Threading: any.
#pragma once

#include "base/metrics.h"
#include "core/store/command.h"
#include "wire/admin/etcd.h"

namespace asterias::etcd {

kv::Command status_command();
// Without the quota and the nodes. Errors: Unavailable, with the error of the reply.
Result<admin::EtcdStatus> status_in(const kv::Reply& reply);

Gauge& connections_gauge(Registry& registry);
Gauge& watches_gauge(Registry& registry);

}  // namespace asterias::etcd
