#include "app/apply/left_out.h"

#include "client/console/text.h"
#include "client/reply_map.h"
#include "facet/names/api.h"
#include "facet/queue/api.h"
#include "facet/route/api.h"

namespace asterias::app::apply {
namespace {

// The copies of a PostgreSQL server are the jobs sql/SERVER/N.
Result<> find_jobs(Cluster& cluster) {
    const Objects& applications = *TRY(cluster.present("app"));
    json::Value page;
    do {
        page = json::parse_or_null(
            TRY(cluster.ask({"JOB.LIST", "AFTER", page.string("next")})).text.view());
        for (const json::Value& job : page.array("programs")) {
            const std::string name = job.string("name");
            const std::string server = name.substr(0, name.rfind('/')).erase(0, sizeof "sql");
            if (!name.starts_with("sql/"))
                cluster.leave_out("the job " + shown(name));
            else if (!applications.contains(server))
                cluster.leave_out("the PostgreSQL server " + shown(server));
        }
    } while (!page.string("next").empty());
    return {};
}

// A program renews an instance that has a lease, and PostgreSQL and the agents keep their own.
Result<> find_services(Cluster& cluster) {
    for (std::optional<std::string> after = ""; after;) {
        const auto page =
            kv::from_reply<api::ServicePage<>>(TRY(cluster.ask(api::ServiceList{*after})));
        for (const api::ServiceRow& one : page.services)
            if (one.link) cluster.leave_out("the link " + one.name);
        after = page.next;
    }
    for (std::optional<std::string> after = ""; after;) {
        const auto page = kv::from_reply<api::InstancePage<>>(
            TRY(cluster.ask(api::ServiceFind{.after = *after, .all = true})));
        for (const api::InstanceRow& one : page.instances)
            if (const std::string top = one.name.substr(0, one.name.find('/'));
                one.ttl_ms == 0 && top != "sql" && top != "agents")
                cluster.leave_out("the instances of the service " + one.name);
        after = page.next;
    }
    for (const char* kind : {"breaker", "drain"})
        for (const resp::Value& one : TRY(cluster.ask(api::ProxyList{kind})).items)
            cluster.leave_out("the " + std::string(kind) + " of " + one.items.at(0).text.str());
    return {};
}

Result<> find_metadata_of_vhosts(Cluster& cluster) {
    for (const resp::Value& host : TRY(cluster.list(api::VhostList{}))) {
        const resp::Value metadata = TRY(cluster.ask(api::VhostGetMeta{host.text}));
        if (json::parse_or_null(metadata.text.view()).string("default_queue_type") == "quorum")
            cluster.leave_out("the default queue type of the virtual host " +
                              shown(host.text.str()));
    }
    return {};
}

}  // namespace

Result<> find_left_out(Cluster& cluster) {
    struct Listing {
        const char *command, *op, *member, *noun;
    };
    constexpr Listing kListings[] = {{"certificate", "list", "certificates", "the certificate "},
                                     {"mqtt", "bridge-list", "bridges", "the MQTT bridge "},
                                     {"mqtt", "list", "feeds", "the MQTT feed "}};
    for (const auto& [command, op, member, noun] : kListings) {
        const json::Value reply = TRY(cluster.get(command, {{"op", op}}));
        for (const json::Value& one : reply.array(member))
            cluster.leave_out(noun + shown(one.string("name")));
        if (reply["account"].has("directory")) cluster.leave_out("the ACME account");
    }
    const json::Value config = TRY(cluster.get("config"));
    for (const json::Value& name : config.array("kafka_settings"))
        cluster.leave_out("Kafka's setting " + name.text.str());
    const json::Value& settings = config["settings"];
    for (size_t i = 0; i < settings.items.size(); i += 2)
        cluster.leave_out("the setting " + settings.items[i].text.str());
    if (TRY(cluster.get("user", {{"limit", "1"}})).boolean("etcd_needs_login"))
        cluster.leave_out("etcdctl auth enable");
    TRY(find_metadata_of_vhosts(cluster));
    TRY(find_jobs(cluster));
    return find_services(cluster);
}

}  // namespace asterias::app::apply
