// The database of an application, for asterias app.
#include "client/console/version.h"
#include "tool/sql/site.h"

namespace asterias::sql {
namespace {

Outcome<> drop_unless_shared(Site& site, const Options& options) {
    const Servers servers = TRY(site.servers());
    const Server* server = servers.of_database(options.name);
    if (!server) return {};
    if (server->name == options.name && server->databases.size() > 1)
        return site.fail(app::kRefused,
                         "nothing was deleted: the PostgreSQL server " + options.name +
                             " also has other databases. Drop those first, or keep the server with "
                             "asterias app set " +
                             options.name + " --no-sql");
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

Outcome<> drop_for_application(const Options& options, const app::Caller& caller) {
    TRY(run_for_application(drop_unless_shared, options, caller, ""));
    return {};
}

}  // namespace asterias::sql
