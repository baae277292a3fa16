// asterias why: shows the problems that the nodes have found.
#include <cstdio>

#include "app/admin/invocation.h"
#include "base/text.h"
#include "client/console/manual.h"
#include "edge/shared/users/sight.h"
#include "service/backup/service.h"
#include "service/cluster/services.h"

namespace asterias::app {
namespace {

AdminReply answer_why(const AdminTarget& target, const Arguments& arguments) {
    auto diagnosis = co_await target.cluster.diagnoser().diagnose(arguments.text("keyspace"));
    if (diagnosis) edge::hide_names(*diagnosis, *target.viewer);
    if (diagnosis) diagnosis->backups = co_await target.backups.sentence();
    co_return json_or_error(diagnosis);
}

// Requires: all findings are advice, and none is a failure.
const char* headline_of(const std::vector<admin::Finding>& findings) {
    const char* headline = "All is well";
    for (const admin::Finding& finding : findings) {
        if (finding.open.value_or(false)) return "The cluster works, but is open to strangers";
        if (finding.is(admin::FindingCode::LimitRefused))
            headline = "The cluster works, but a limit has refused requests";
    }
    return headline;
}

// Returns a text such as "nodes 1, 2, keyspace cart".
std::string subject_of(const admin::Finding& finding) {
    // The node that has judged a server need not be one of those that run it.
    if (finding.code.starts_with("sql-")) return "PostgreSQL";
    if (!finding.node && !finding.nodes && finding.keyspace.empty()) return "the cluster";
    if (!finding.node && !finding.nodes && !finding.keyspaces) return finding.keyspace;
    constexpr size_t kNamedMost = 8;  // --json lists all
    const auto number = [](NodeId node) { return to_string(node); };
    std::string text = finding.nodes ? "nodes " + join_first(*finding.nodes, kNamedMost, number)
                                     : "node " + number(finding.node);
    if (finding.keyspaces)
        text += ", keyspaces " + join_first(*finding.keyspaces, kNamedMost);
    else if (!finding.keyspace.empty())
        text += ", keyspace " + finding.keyspace;
    return text;
}

void print_diagnosis(const json::Value& reply, const Arguments&) {
    const auto diagnosis = admin::from_json<admin::Diagnosis>(reply);
    if (diagnosis.well())
        std::printf("%s: %s %s, and every one of %s groups has a leader and all its replicas.\n",
                    headline_of(diagnosis.findings), std::to_string(diagnosis.nodes).c_str(),
                    diagnosis.nodes == 1 ? "node answers" : "nodes answer",
                    std::to_string(diagnosis.groups).c_str());
    const std::optional<std::string> manual = installed_manual();
    for (const admin::Finding& f : diagnosis.causes.value_or(diagnosis.findings)) {
        std::printf("%s: %s: %s\n    next: %s\n", std::string(to_string(f.severity)).c_str(),
                    subject_of(f).c_str(), f.what.c_str(), f.next.c_str());
        if (manual && f.code != "unknown")
            std::printf("    manual: file://%s/reference/findings.html#%s\n", manual->c_str(),
                        f.code.c_str());
    }
    if (diagnosis.survival) std::puts(diagnosis.survival->summary.c_str());
    if (diagnosis.unchecked && !diagnosis.unchecked->empty())
        std::printf("The content of these keyspaces was not checked: %s.\n",
                    join_text(*diagnosis.unchecked, ", ").c_str());
    if (diagnosis.backups) std::puts(diagnosis.backups->c_str());
    if (!diagnosis.placement) return;
    for (const std::string& sentence : *diagnosis.placement)
        std::puts(sentence.c_str());
}

int diagnosis_exit_code(const json::Value& reply) {
    return admin::from_json<admin::Diagnosis>(reply).well() ? kDone : kCheckFailed;
}

}  // namespace

AdminCommand why_command() {
    return {
        .name = "why",
        .help = "Ask all nodes what is wrong, and show the cause and the next step",
        .footer =
            "Exit code 0 if all is well, even if there is advice. Exit code 4 if something "
            "is wrong.\n"
            "Example: asterias why",
        .rights = Rights::HttpOpen,
        .patience = seconds(10),
        .parameters =
            {{.name = "keyspace",
              .help = "Check only this keyspace and the nodes, and explain where it is placed"}},
        .operations = {
            {.handler = answer_why, .print = print_diagnosis, .exit_code = diagnosis_exit_code}}};
}

}  // namespace asterias::app
