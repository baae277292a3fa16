// The page /metrics of the etcd port. It has only those of etcd's names that mean the same here.
#include <ranges>

#include "base/ascii.h"
#include "edge/etcd/services.h"
#include "edge/shared/gateway.h"
#include "facet/etcd/status.h"

namespace asterias::edge_etcd {
namespace {

// The samples of one of our metrics that have these labels, under etcd's name.
struct Renamed {
    std::string_view ours, labels, theirs, type, help;
};
constexpr Renamed kRenamed[] = {
    {"asterias_keyspace_leader_changes_total", R"({keyspace="@etcd"})",
     "etcd_server_leader_changes_seen_total", "counter", "New leaders that this node has seen."},
    {"asterias_journal_sync_seconds", "", "etcd_disk_wal_fsync_duration_seconds", "histogram",
     "Duration of writing and syncing one batch."},
};

void add_family(std::string& page, std::string_view name, std::string_view type,
                std::string_view help) {
    page.append("# HELP ").append(name).append(" ").append(help);
    page.append("\n# TYPE ").append(name).append(" ").append(type).append("\n");
}

void add_renamed(std::string& page, std::string_view all) {
    for (const Renamed& one : kRenamed) {
        add_family(page, one.theirs, one.type, one.help);
        for (const auto part : std::views::split(all, '\n')) {
            std::string_view line(part);
            if (take_prefix(line, one.ours) && take_prefix(line, one.labels))
                page.append(one.theirs).append(line).append("\n");
        }
    }
}

std::string metrics_page(const EtcdParts& parts, const Answered<etcd::Stepped>& read) {
    edge::Gateway& gateway = parts.gateway;
    Registry now;
    const auto show = [&now](std::string_view name, std::string_view help, auto value,
                             const std::string& labels = {}) {
        now.gauge(name, help, labels).set(static_cast<int64_t>(value));
    };
    show("etcd_server_has_leader", "1 if this node has reached a leader with a majority, else 0.",
         read.has_value());
    show("etcd_server_is_leader", "1 while this node leads the store, else 0.",
         read && parts.backend.evidence().leader.value == gateway.about.node);
    show("etcd_server_version", "The version of etcd that this node reports.", 1,
         "server_version=\"" + std::string(kServerVersion) + "\"");
    show("etcd_cluster_version", "The version of etcd that the cluster reports.", 1,
         "cluster_version=\"" + std::string(kClusterVersion.substr(0, kClusterVersion.rfind('.'))) +
             "\"");
    show("etcd_debugging_mvcc_watcher_total", "Watches at this node.",
         etcd::watches_gauge(gateway.registry).value());
    if (const uint64_t quota = parts.options.quota_bytes())
        show("etcd_server_quota_backend_bytes", "The maximum size of the keyspace @etcd.", quota);
    if (read) {
        const etcd::Size size = size_in(*read);
        for (const char* name :
             {"etcd_mvcc_db_total_size_in_bytes", "etcd_mvcc_db_total_size_in_use_in_bytes"})
            show(name, "The size of all kept keys and values.", size.bytes);
        show("etcd_debugging_mvcc_keys_total", "Keys that exist.", size.keys);
        show("etcd_debugging_mvcc_current_revision", "The newest revision.", read->revision);
        show("etcd_debugging_mvcc_compact_revision", "The revision of the last compaction.",
             size.compacted);
    }
    const edge::Process process = gateway.about.process ? gateway.about.process() : edge::Process();
    show("process_resident_memory_bytes", "Resident memory of this node.", process.memory);
    std::string page = now.print() + parts.options.node->call_counts.print();
    add_family(page, "process_cpu_seconds_total", "counter", "CPU time of this node.");
    page +=
        "process_cpu_seconds_total " + std::to_string(process.user + process.system_time) + "\n";
    add_renamed(page, gateway.registry.print());
    return page;
}

}  // namespace

void serve_metrics_page(EtcdCall& call, const Bytes&) {
    const bool is_guest = call.user().is_guest && call.user().shown_name() == users::kDefault;
    if (is_guest && call.parts().access.logins().has_users_or_is_closed())
        return call.fail(etcd::kUserEmpty.status());
    call.parts().backend.step(
        etcd::command_of(etcd::Step::Size, etcd::Effect::Reads),
        [self = call.weak()](const Answered<etcd::Stepped>& read) {
            if (EtcdCall* same = self.get(); same && !same->is_finished())
                same->answer_page(200, "text/plain; version=0.0.4; charset=utf-8",
                                  metrics_page(same->parts(), read));
        },
        Backend::TimeoutKind::Brief);
}

}  // namespace asterias::edge_etcd
