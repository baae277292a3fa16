#include "base/text.h"
#include "client/console/text.h"
#include "facet/sql/findings.h"
#include "tool/sql/site.h"
#include "tool/sql/words.h"

namespace asterias::sql {
namespace {

using Rows = std::vector<std::vector<std::string>>;

json::Object copy_object(const Copy& copy) {
    return json::Object()
        .add("node", copy.node)
        .add("role", name_of(copy.role))
        .add("address", port::Address{copy.address.text(), copy.port}.describe())
        .add("lag_seconds", copy.lag_seconds);
}

json::Object server_object(const Server& server) {
    const Copy* primary = server.find(Role::Primary);
    json::Object settings;
    for (const auto& [name, value] : server.settings)
        settings.add(name, server.setting(name));
    return json::Object()
        .add("name", server.name)
        .add("version",
             primary && primary->version ? std::optional(primary->version) : std::nullopt)
        .add("databases", json::Array::of(server.databases))
        .add("copies", json::Array::of(server.copies, copy_object))
        .add("backup_ms", server.backup_ms ? std::optional(server.backup_ms) : std::nullopt)
        .add("settings", settings)
        .add("troubles", json::Array::of(judge(server, now_ms()), &admin::Finding::what));
}

std::string servers_text(const std::vector<Server>& servers) {
    if (servers.empty()) return "There is no server. Create one with asterias sql create NAME.\n";
    Rows rows{{"server", "node", "role", "lag", "backup", "databases"}};
    std::string troubles;
    for (const Server& server : servers) {
        const size_t first = rows.size();
        for (const Copy& copy : server.copies)
            rows.push_back({server.name, std::to_string(copy.node), std::string(name_of(copy.role)),
                            copy.lag_seconds ? std::to_string(*copy.lag_seconds) + " s" : "-", "",
                            ""});
        if (server.copies.empty()) rows.push_back({server.name, "-", "-", "-", "", ""});
        rows[first][4] = server.backup_ms
                             ? std::to_string(server.backup_age_seconds(now_ms()) / 60) + " min ago"
                             : "-";
        rows[first][5] = join_text(server.databases, ", ");
        for (const admin::Finding& finding : judge(server, now_ms()))
            troubles += "warning: " + app::shown(finding.what) + "\n";
    }
    return app::table_text(rows) + troubles;
}

}  // namespace

// Given a name, also prints the server's settings and its backups, which remain after a drop.
SqlOutcome<> list(Site& site, const Options& options) {
    std::vector<Server> servers = TRY(site.servers()).all();
    std::vector<BaseBackup> backups;
    if (!options.name.empty()) {
        std::erase_if(servers, [&](const Server& one) { return one.name != options.name; });
        if (check_name(options.name)) backups = TRY(site.backups(options.name));
        if (backups.empty()) TRY(site.server(options.name));
    }
    auto document = json::Object().add("servers", json::Array::of(servers, server_object));
    if (options.name.empty()) {
        site.print(document, servers_text(servers));
        return {};
    }
    Rows details;
    if (const Copy* primary = servers.empty() ? nullptr : servers[0].find(Role::Primary);
        primary && primary->version)
        details.push_back({"version", std::to_string(primary->version)});
    for (const auto& [name, value] : servers.empty() ? Settings() : servers[0].settings)
        details.push_back({name, app::shown(value)});
    json::Array objects;
    for (const BaseBackup& base : backups) {
        objects.add(json::Object()
                        .add("path", base.path)
                        .add("end_ms", base.end.millis())
                        .add("bytes", base.bytes));
        details.push_back({"base backup", text_of(base.end) + ", " + app::size_text(base.bytes)});
    }
    site.print(document.add("backups", objects),
               (servers.empty() ? "" : servers_text(servers) + "\n") + app::table_text(details));
    return {};
}

}  // namespace asterias::sql
