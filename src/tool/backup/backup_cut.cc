#include "tool/backup/backup_cut.h"

#include <algorithm>
#include <sys/mman.h>
#include <thread>

#include "core/store/facet.h"
#include "facet/sql/archive.h"

namespace asterias::app {
namespace {

// A node serves the steps of one connection one after the other.
constexpr size_t kCutLinksMax = 16;

// Some of the views, and a connection for them.
class CutShare {
public:
    CutShare(Link link, std::span<FrozenView> views) : link_(std::move(link)), views_(views) {}

    Result<> connect() {
        TRY(link_.demand({"PING"}));
        return {};
    }

    template <typename Step>
    Result<> take(Step step, const std::string& value = "") {
        std::vector<Link::Command> commands;
        commands.reserve(views_.size());
        for (const FrozenView& view : views_)
            commands.push_back(view.command(step, value));
        const auto replies = TRY(link_.ask_all(std::move(commands)));
        for (size_t i = 0; i < replies.size(); ++i) {
            if (replies[i].text.view() == kv::kNoView)
                return fail(Errc::Cancelled,
                            "a leader has changed, is slow (backup-hold-max), or is held by "
                            "another backup");
            if (replies[i].is_error()) return refusal(replies[i]);
            if (!replies[i].items.empty()) TRY(views_[i].note_opened(replies[i]));
        }
        return {};
    }

private:
    Link link_;
    std::span<FrozenView> views_;
};

template <typename Work>
Result<> in_all(std::vector<CutShare>& shares, Work work) {
    std::vector<Result<>> results(shares.size());
    {
        std::vector<std::jthread> threads;
        threads.reserve(shares.size());
        for (size_t i = 0; i < shares.size(); ++i)
            threads.emplace_back([&, i] { results[i] = work(shares[i]); });
    }
    for (const Result<>& result : results)
        if (!result) return fail(Errc::Cancelled, result.error().context);
    return {};
}

Result<> cut(std::vector<CutShare>& shares, Duration lease,
             const std::function<Result<>()>& meanwhile) {
    const std::string millis = std::to_string(lease / milliseconds(1));
    TRY(in_all(shares, [&](CutShare& share) { return share.take(kv::CutStep::Hold, millis); }));
    TRY(in_all(shares, [](CutShare& share) { return share.take(kv::CutStep::Freeze); }));
    TRY(meanwhile());
    return in_all(shares, [](CutShare& share) { return share.take(kv::CutStep::Release); });
}

constexpr int kMarkMissesMost = 3;
constexpr Duration kConfirmTime = seconds(30);

constexpr const char* kRights =
    " (docs/operate/sql-restore.md has the causes, and the rights that a backup needs)";

std::string wal_folder_of(const sql::Server& server) { return server.folder() + "wal/"; }

Result<Bytes> content_of(FileClient& files, const FileInfo& file) {
    std::string content;
    while (content.size() < file.size) {
        const Bytes piece = TRY(files.read(file, content.size(), 1 << 20));
        if (piece.empty()) return fail(Errc::Corrupt, file.path + " is cut off");
        content += piece.view();
    }
    return Bytes::copy(content);
}

}  // namespace

Result<> open_at_one_moment(const Link& link, std::span<FrozenView> views, Duration lease,
                            const std::function<Result<>()>& meanwhile) {
    for (FrozenView& view : views)
        view = FrozenView::of(view.group);
    std::vector<CutShare> shares;
    const size_t each = (views.size() + kCutLinksMax - 1) / kCutLinksMax;
    for (size_t at = 0; at < views.size(); at += each)
        shares.emplace_back(link.impatient_twin(),
                            views.subspan(at, std::min(each, views.size() - at)));
    TRY(in_all(shares, [](CutShare& share) { return share.connect(); }));
    auto done = cut(shares, lease, meanwhile);
    if (!done)  // or the leases end
        std::ignore =
            in_all(shares, [](CutShare& share) { return share.take(kv::ViewStep::Close); });
    return done;
}

// A server needs the registry, and its Patroni makes etcd's store before the first commit. The
// question would create the registry, and needs a right that other backups do without.
void BackupWal::begin(const std::vector<LiveKeyspace>& keyspaces) {
    const auto has = [&](kv::Facet facet) {
        return std::ranges::any_of(keyspaces, [&](const LiveKeyspace& keyspace) {
            return kv::facet_of(keyspace.settings.name) == facet;
        });
    };
    may_have_servers_ = has(kv::Facet::Names) && has(kv::Facet::Etcd);
    for (const sql::Server& server : servers()) {
        auto last = site_.try_archive(server);
        if (const auto whole = last ? check_archive(server, *last) : std::unexpected(last.error());
            !whole)
            give_up(server.name, whole.error());
        if (last) primaries_.push_back({server, std::move(*last)});
    }
}

// Without those that are being dropped.
std::vector<sql::Server> BackupWal::servers() {
    if (!may_have_servers_) return {};
    const auto found = site_.try_servers();
    may_have_servers_ = found.has_value();
    if (!found) {
        site_.caller.tell("the backup may lack commits of PostgreSQL, if that runs here: " +
                          found.error().context + kRights);
        incomplete_.emplace_back("*");
        return {};
    }
    std::vector<sql::Server> all = found->all();
    std::erase_if(all, [](const sql::Server& server) { return server.is_dropped(); });
    return all;
}

void BackupWal::give_up(const std::string& server, const Error& why) {
    if (std::ranges::count(incomplete_, server) > 0) return;
    incomplete_.push_back(server);
    site_.caller.tell("the backup may lack commits of the PostgreSQL server " + server + ": " +
                      why.context + kRights);
}

// The WAL is listed first. The primary deletes only what lies before its oldest base backup.
Result<> BackupWal::check_archive(const sql::Server& server, const std::string& last) {
    const auto names_in = [&](const std::string& folder) -> Result<std::vector<std::string>> {
        std::vector<std::string> names;
        TRY(site_.files.list(folder, false, [&](const FileInfo& file) {
            names.push_back(file.path.substr(folder.size()));
            return Result<>();
        }));
        return names;
    };
    const std::vector<std::string> wal = TRY(names_in(wal_folder_of(server)));
    const std::vector<std::string> bases = TRY(names_in(server.folder() + "base/"));
    const std::string lack = sql::lack_of_archive(bases, wal, last);
    if (lack.empty()) return {};
    return fail(Errc::NotFound, lack + "; run asterias sql backup " + server.name);
}

void BackupWal::prepare() {
    for (Primary& primary : primaries_)
        if (primary.misses < kMarkMissesMost)
            primary.order =
                sql::Order::make(site_, primary.server.name, json::Object().add("verb", "mark"));
}

Result<> BackupWal::mark(Duration patience) {
    const auto deadline = std::chrono::steady_clock::now() + patience;
    for (Primary& primary : primaries_)
        if (primary.misses < kMarkMissesMost && primary.order)
            if (auto sent = primary.order->send(); !sent)
                primary.order = std::unexpected(sent.error());
    Result<> all;
    for (Primary& primary : primaries_) {
        if (primary.misses >= kMarkMissesMost) continue;
        primary.mark =
            primary.order ? primary.order->await(deadline) : std::unexpected(primary.order.error());
        primary.misses = primary.mark ? 0 : primary.misses + 1;
        if (!primary.mark) all = fail(Errc::Cancelled, primary.mark.error().context);
    }
    return all;
}

void BackupWal::confirm() {
    const auto deadline = std::chrono::steady_clock::now() + kConfirmTime;
    for (Primary& primary : primaries_)
        if (primary.mark)
            if (const auto kept = primary.order->await(deadline); !kept) primary.mark = kept;
    for (const sql::Server& server : servers())
        if (std::ranges::none_of(primaries_, [&](const Primary& primary) {
                return primary.server.folder() == server.folder();
            }))
            give_up(server.name, {Errc::Conflict, "it was created while the backup began"});
}

// The last one is the segment with the restore point.
Result<std::vector<FileInfo>> BackupWal::late_files_of(const Primary& primary) {
    if (!primary.mark) return std::unexpected(primary.mark.error());
    const std::string folder = wal_folder_of(primary.server),
                      after = folder + primary.archived + ".gz",
                      last = folder + primary.mark->string("segment") + ".gz";
    if (!site_.files.info(last)) TRY(site_.try_archive(primary.server));
    std::vector<FileInfo> late;
    TRY(site_.files.list(folder, false, [&](const FileInfo& file) {
        if (file.path > after && file.path <= last) late.push_back(file);
        return Result<>();
    }));
    if (late.empty() || late.back().path != last)
        return fail(Errc::NotFound, "its primary has changed");
    TRY(check_archive(primary.server, primary.mark->string("segment")));
    return late;
}

Result<std::vector<archive::LateFile>> BackupWal::save(BackupDirectory& directory) {
    std::vector<archive::LateFile> saved;
    for (const Primary& primary : primaries_) {
        const auto late = late_files_of(primary);
        if (!late) give_up(primary.server.name, late.error());
        for (const FileInfo& file : late.value_or(std::vector<FileInfo>())) {
            const auto content = content_of(site_.files, file);
            if (!content) {
                give_up(primary.server.name, content.error());
                break;
            }
            // The segment goes on behind the point, so it must never be restored without this.
            if (file.path == late->back().path) {
                const std::string point = primary.mark->string("point");
                saved.push_back({file.path.substr(0, file.path.rfind('.') + 1) + point + ".point",
                                 TRY(directory.add(Bytes::copy(point), 0))});
            }
            saved.push_back({file.path, TRY(directory.add(*content, 0))});
        }
    }
    return saved;
}

}  // namespace asterias::app
