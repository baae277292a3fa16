// asterias backup drill: a paused restore into a temporary node, and the checks of its result.
#include <cstdio>
#include <thread>

#include <fmt/format.h>

#include "client/console/text.h"
#include "client/console/version.h"
#include "tool/restore/drill_node.h"
#include "tool/restore/pause.h"
#include "tool/sql/site.h"
#include "wire/admin/verification.h"

namespace asterias::app {
namespace {

// The node reads all that it has stored, and looks for the chunks of each file.
Result<> verify_drilled(RestoreJob& job) {
    const auto ask = [&job](const char* method,
                            const std::string& query) -> Result<admin::Verification> {
        const HttpAnswer answer = TRY(job.cluster.ask_http(method, "/v1/verify?" + query));
        auto state = admin::from_text<admin::Verification>(answer.body);
        if (answer.code == 200 && state.id != 0) return state;
        return fail(Errc::Io, "the temporary node cannot verify its data: " + error_in(answer));
    };
    admin::Verification state = TRY(ask("POST", "op=start&report_only=1&rate=0"));
    while (!state.done) {
        std::this_thread::sleep_for(milliseconds(50));
        state = TRY(ask("GET", "id=" + std::to_string(state.id)));
    }
    for (const admin::VerifiedKeyspace& one : state.keyspaces)
        if (!one.is_well()) job.faults.push_back("keyspace " + one.keyspace + ": " + one.what);
    return {};
}

// A running server would act outside the node, through its subscriptions for example.
sql::Outcome<> check_base_backups(RestoreJob& job) {
    sql::Site site(TRY(JobClient::make(job.options.link.access, job.caller)), job.caller);
    const sql::Servers servers = TRY(site.servers());
    for (const sql::Server& server : servers.all()) {
        if (server.is_dropped()) continue;
        const auto is_its_own = [&server](const sql::BaseBackup& base) {
            return base.path.starts_with(server.folder()) ||
                   base.path.starts_with(
                       fmt::format("{}{}/", sql::files_of(server.name), server.setting("origin")));
        };
        const auto all = TRY(site.backups(server.name));
        if (std::ranges::any_of(all, is_its_own))
            job.note("the PostgreSQL server " + server.name +
                     " has a base backup. A drill does not start the server, or replay its WAL");
        else
            job.faults.push_back("the PostgreSQL server " + server.name + " has no base backup");
    }
    return {};
}

void print_drill(const RestoreJob& job, Duration restoring, Duration checking) {
    const archive::Manifest& manifest = job.source.manifest();
    json::Object document;
    document.add("id", manifest.id)
        .add("passed", job.faults.empty())
        .add("saved_ms", manifest.began_ms)
        .add("keyspaces", manifest.keyspaces.size())
        .add("records", job.compared_items)
        .add("bytes", manifest.bytes())
        .add("restore_ms", restoring / milliseconds(1))
        .add("check_ms", checking / milliseconds(1))
        .add("faults", json::Array::of(job.faults))
        .add("notes", json::Array::of(job.notes));
    job.outlook.add_to(document);
    using Seconds = std::chrono::duration<double>;
    std::string text = fmt::format(
        "Restored {} ({}) into a temporary node in {:.1f} s.\nCompared {} in {} with the backup "
        "in {:.1f} s.\n",
        job.source.title(), size_text(manifest.bytes()), Seconds(restoring).count(),
        count_text(job.compared_items, "record"), count_text(manifest.keyspaces.size(), "keyspace"),
        Seconds(checking).count());
    text += job.faults.empty() ? "The drill has passed." : "The drill has failed:";
    for (const std::string& fault : job.faults)
        text += "\n- " + fault;
    std::puts((job.caller.json ? document.text() : text).c_str());
}

Result<int> conclude_drill(RestoreJob& job) {
    const auto restored = std::chrono::steady_clock::now();
    const archive::Manifest& manifest = job.source.manifest();
    if (const std::string loss = job.source.loss(); !loss.empty())
        job.faults.push_back("the store has lost a file: " + loss);
    for (const std::string& name : manifest.left_out)
        job.faults.push_back("the backup lacks keyspace " + shown(name));
    for (const std::string& name : manifest.incomplete_sql)
        job.faults.push_back("the backup may lack commits of PostgreSQL (" + shown(name) + ")");
    TRY(verify_drilled(job));
    if (may_have_postgresql(manifest.keyspaces))
        if (const auto checked = check_base_backups(job); !checked) return checked.error();
    print_drill(job, restored - job.began - job.comparing,
                std::chrono::steady_clock::now() - restored + job.comparing);
    return job.faults.empty() ? kDone : kCheckFailed;
}

}  // namespace

Result<int> drill_backup(RestoreOptions& options, const Caller& caller) {
    options.paused = options.is_drill = true;
    const auto node = TRY(DrillNode::start(options));
    auto code = restore_then(options, caller, conclude_drill);
    // The node's own refusal would read as if a disk of production were full.
    if (const auto room = node->check_room(); !code && !room) caller.tell(room.error().context);
    if (!code) TRY(node->check_running());
    return code;
}

}  // namespace asterias::app
