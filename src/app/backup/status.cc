#include "app/backup/status.h"

#include "base/units/units.h"
#include "client/console/text.h"

namespace asterias::app {
namespace {

std::string time_text(int64_t ms) { return utc_text(static_cast<uint64_t>(ms)); }

std::vector<BackupPeriod> periods_of(const std::vector<backup::Gap>& gaps) {
    std::vector<BackupPeriod> periods;
    periods.reserve(gaps.size());
    for (const backup::Gap& gap : gaps)
        periods.push_back({gap.from_ms, gap.to_ms ? std::optional(gap.to_ms) : std::nullopt});
    return periods;
}

std::string lines_about(const std::string& what, const std::vector<BackupPeriod>& periods) {
    std::string text;
    for (const BackupPeriod& period : periods)
        text += what + ": from " + time_text(period.from_ms) +
                (period.to_ms ? " to " + time_text(*period.to_ms) : " until now") + ".\n";
    return text;
}

std::string moments_text(const BackupStatus& status) {
    if (!status.restorable) return "No moment can be restored yet.\n";
    const int64_t to_ms = status.restorable->to_ms.value_or(0);
    std::string text = "Restorable: from " + time_text(status.restorable->from_ms) + " to " +
                       time_text(to_ms) + ", which is " + backup::span_text(status.now_ms - to_ms) +
                       " ago.\n";
    return text + lines_about("Gap", status.gaps) +
           lines_about("Only with --inexact, because PostgreSQL did not answer", status.inexact);
}

std::string backups_text(const std::vector<ScheduledBackup>& backups) {
    if (backups.empty()) return "";
    std::vector<std::vector<std::string>> rows{
        {"backup", "finished", "took", "size", "read", "state"}};
    for (const ScheduledBackup& one : backups)
        rows.push_back({std::to_string(one.id), time_text(one.finished_ms),
                        backup::span_text(one.finished_ms - one.began_ms), size_text(one.bytes),
                        size_text(one.read_bytes), one.good ? "good" : "may lack files"});
    return table_text(rows);
}

}  // namespace

BackupStatus reply_of(const backup::Status& status) {
    const backup::Report& report = status.report;
    const backup::Progress& progress = report.progress;
    BackupStatus reply{.scheduled = true,
                       .store = status.schedule.target,
                       .encrypted = status.schedule.is_encrypted,
                       .every_ms = status.schedule.every_ms,
                       .keep_ms = status.schedule.keep_ms,
                       .now_ms = status.now_ms,
                       .next_ms = progress.next_backup_ms(status.schedule, status.now_ms),
                       .request = status.schedule.request,
                       .fulfilled = progress.request};
    if (report.shipper) reply.shipper = report.shipper.value;
    if (progress.timeline.id != 0) reply.timeline = backup::text_of_timeline(progress.timeline.id);
    if (const int64_t from_ms = progress.restorable_from_ms(); from_ms != 0)
        reply.restorable = BackupPeriod{from_ms, progress.restorable_ms};
    reply.gaps = periods_of(progress.gaps);
    reply.inexact = periods_of(progress.later.inexact);
    for (const backup::Summary& one : progress.summaries)
        reply.backups.push_back(
            {one.id, one.began_ms, one.finished_ms, one.bytes, one.read_bytes, !one.is_suspect});
    if (report.is_running) reply.running_bytes = report.running_bytes;
    if (!report.delay.empty()) reply.delay = report.delay;
    if (!report.store_trouble.empty()) reply.delay = report.store_trouble;
    if (!status.rests) reply.findings = backup::findings_of(status);
    // Such a finding names a server, which not every reader of this reply may see.
    for (admin::Finding& finding : reply.findings)
        if (finding.names) finding.what = "recent moments may lack commits of a PostgreSQL server";
    return reply;
}

std::string period_text(int64_t ms) {
    constexpr int64_t kDayMs = 86'400'000;
    if (ms > kDayMs && ms % kDayMs == 0) return std::to_string(ms / kDayMs) + "d";
    return units::text_of_time(static_cast<uint64_t>(ms));
}

std::string text_of(const BackupStatus& status) {
    if (!status.scheduled)
        return "No backups are scheduled. Name a store with: asterias backup schedule STORE\n";
    std::string text = "Store: " + shown(status.store) +
                       (status.encrypted ? ", encrypted" : ", not encrypted") +
                       ".\nSchedule: a backup every " + period_text(status.every_ms) +
                       ", and each moment is kept for " + period_text(status.keep_ms) + ".\n";
    if (status.shipper && status.timeline)
        text += "Node " + std::to_string(*status.shipper) + " ships timeline " + *status.timeline +
                ".\n";
    text += moments_text(status);
    text += status.running_bytes
                ? "A backup is running, and has read " + size_text(*status.running_bytes) + ".\n"
                : "Next backup: " + time_text(status.next_ms) + ".\n";
    if (status.delay && status.findings.empty()) text += "Waiting: " + *status.delay + "\n";
    text += backups_text(status.backups);
    for (const admin::Finding& finding : status.findings)
        text += std::string(to_string(finding.severity)) + ": " + finding.what +
                "\n    next: " + finding.next + "\n";
    return text;
}

}  // namespace asterias::app
