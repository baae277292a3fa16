#include "tool/sql/program.h"

#include "client/console/version.h"
#include "client/login.h"
#include "runtime/epoll/tls/certificates.h"
#include "tool/sql/package.h"

namespace asterias::sql {
namespace {

constexpr uint64_t kGraceMs = 60'000;
constexpr size_t kShownOutputBytes = 1500;

}  // namespace

std::vector<std::string> own_keys_of(const std::string& server) {
    return {"resetkeys", "~" + prefix_of(server) + "*", "~" + files_of(server) + "*",
            "~/" + files_of(server) + "*"};
}

SqlOutcome<> set_rules(Site& site, const std::string& server,
                       const std::vector<std::string>& rules) {
    if (site.jobs.doors().access().password.empty()) return {};
    app::RespClient::Command command{"acl", "setuser", user_of(server)};
    command.insert(command.end(), rules.begin(), rules.end());
    TRY(site.ask(command));
    return {};
}

SqlOutcome<Login> new_login(Site& site, const std::string& server) {
    const app::Profile own = TRY(site.checked(app::profile_of_login("")));
    if (!own.tls_cert.empty())
        return site.fail(app::kRefused,
                         "the replicas of a server log in with a password, so they cannot run in "
                         "a cluster with tls-client-ca");
    const std::string password = own.password.empty() ? "" : runtime::random_hex(24);
    std::vector<std::string> rules = own_keys_of(server);
    rules[0] = "on";
    rules.insert(rules.end(), {">" + password,
                               "&" + prefix_of(server) + "*",
                               "+info",
                               "+get",
                               "+set",
                               "+del",
                               "+multi",
                               "+exec",
                               "+publish",
                               "+subscribe",
                               "+@job",
                               "+@file",
                               "+service.register",
                               "+service.deregister",
                               "+service.renew",
                               "+service.find",
                               "+queue.create",
                               "+queue.info",
                               "+queue.delete",
                               "+queue.put",
                               "+queue.take",
                               "+queue.ack",
                               "+queue.nack",
                               "+topic.append"});
    TRY(set_rules(site, server, rules));
    return Login{password, json::Object()
                               .add("user", user_of(server))
                               .add("password", password)
                               .add("tls", own.tls)
                               .add("authority", own.authority)
                               .text()};
}

job::Spec program_of(const Server& server, const Login& login, uint64_t node) {
    job::Spec spec{
        .command = {"sh", "start.sh"},
        .demand = {.restarts = true, .node = node, .memory_bytes = server.setting("memory_bytes")},
        .processes = job::kProcessesMax,
        .has_directory = true,
        .ports = 2,
        .grace_ms = kGraceMs,
        .disk_bytes = server.setting("disk_bytes")};
    // The primary uses SQL_PROGRAM to start further replicas.
    const std::string generation = std::to_string(server.setting("generation"));
    spec.environment = {{"SQL_PROGRAM", job::json_of(spec)},
                        {"SQL_GENERATION", generation},
                        {"SQL_DISK_BYTES", std::to_string(spec.disk_bytes)},
                        {"JOB_SCRATCH", generation + "/postgres/base/pgsql_tmp"}};
    spec.secrets = {{"SQL_LOGIN", login.document}};
    for (const auto& [name, text] : package())
        spec.inputs.push_back({name, Bytes::literal(text)});
    return spec;
}

SqlOutcome<std::string> output_of(Site& site, const std::string& program) {
    std::string output;
    const auto keep = [&output](uint64_t, bool, std::string_view bytes) { output += bytes; };
    TRY(site.jobs.follow(program, {.waits = false, .take = keep}));
    if (output.size() > kShownOutputBytes)
        output.erase(0, output.find('\n', output.size() - kShownOutputBytes) + 1);
    return output;
}

SqlOutcome<> expect_running(Site& site, const std::string& server) {
    const json::Value all = TRY(site.jobs.list(prefix_of(server), false));
    if (all.array("programs").empty())
        return site.fail(app::kFailed, "no replica of " + server + " runs");
    for (const json::Value& program : all.array("programs"))
        for (const json::Value& copy : program.array("copies")) {
            if (copy.number("exit_code") != app::kRefused && copy.number("restarts") < 3) continue;
            const std::string output = TRY(output_of(site, program.string("name")));
            return site.fail(app::kRefused, program.string("name") + " does not start:\n" + output +
                                                copy.string("reason"));
        }
    return {};
}

}  // namespace asterias::sql
