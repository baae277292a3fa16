// The database of an application, for asterias app.
#include "tool/sql/application.h"

#include "client/console/version.h"
#include "tool/sql/site.h"

namespace asterias::sql {
namespace {

std::optional<std::string> other_databases(const Server& server, const std::string& name) {
    if (server.name != name || server.databases.size() <= 1) return std::nullopt;
    return "the PostgreSQL server " + name +
           " also has other databases. Drop those first, or keep the server with "
           "asterias app set " +
           name + " --no-sql";
}

Outcome<> drop_unless_shared(Site& site, const Options& options) {
    const Servers servers = TRY(site.servers());
    const Server* server = servers.of_database(options.name);
    if (!server) return {};
    if (const auto why = other_databases(*server, options.name))
        return site.fail(app::kRefused, *why);
    return drop(site, options);
}

}  // namespace

Outcome<std::string> run_for_application(Operation& operation, const Options& options,
                                         const app::Caller& caller, const std::string& host,
                                         std::function<void()> on_created) {
    Site site(TRY(app::JobClient::make(options.access, caller)), caller);
    Site::Application application{host, std::move(on_created)};
    site.application = &application;
    TRY(operation(site, options));
    return application.printed.substr(0, application.printed.find('\n'));
}

Outcome<std::vector<std::string>> obstacles_for_application(const Options& options,
                                                            const app::Caller& caller) {
    Site site(TRY(app::JobClient::make(options.access, caller)), caller);
    const Servers servers = TRY(site.servers());
    const Server* server = servers.of_database(options.name);
    std::vector<std::string> found;
    if (!server) return found;
    if (const auto why = other_databases(*server, options.name)) found.push_back(*why);
    if (server->name != options.name && !server->find(Role::Primary))
        found.push_back("the PostgreSQL server " + server->name +
                        " has no primary. Run asterias why");
    if (server->name == options.name && !server->is_dropped())
        if (const auto kept = site.try_archive(*server); !kept)
            found.push_back(
                "the backups of PostgreSQL may lack the last commits: " + kept.error().context +
                ". Fix that, or give them up with asterias sql drop " + options.name + " --force");
    return found;
}

Outcome<> drop_for_application(const Options& options, const app::Caller& caller) {
    TRY(run_for_application(drop_unless_shared, options, caller, ""));
    return {};
}

}  // namespace asterias::sql
