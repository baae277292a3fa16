#include "edge/webhdfs/tree.h"

#include <algorithm>

#include "facet/file/events/calls.h"

namespace asterias::edge_webhdfs {
namespace {

struct Right {
    resp::CommandId command;
    users::Access access;
};

Right right_for(Tree::Use use) {
    using enum resp::CommandId;
    switch (use) {
        case Tree::Use::List:
            return {FileList, users::kRead};
        case Tree::Use::Read:
            return {FileGet, users::kRead};
        case Tree::Use::Write:
            return {FilePut, users::kWrite};
        case Tree::Use::Remove:
            return {FileDelete, users::kWrite};
        case Tree::Use::MakeBucket:
            return {FileCreate, users::kWrite};
        case Tree::Use::RemoveBucket:
            return {FileDrop, users::kWrite};
        case Tree::Use::RenameFrom:
        case Tree::Use::RenameTo:
            break;
    }
    return {FileRename, static_cast<users::Access>(users::kRead | users::kWrite)};
}

std::vector<policy::Action> actions_for(Tree::Use use) {
    using enum policy::Action;
    switch (use) {
        case Tree::Use::List:
            return {ListBucket};
        case Tree::Use::Read:
            return {GetObject};
        case Tree::Use::Write:
        case Tree::Use::RenameTo:
            return {PutObject};
        case Tree::Use::Remove:
            return {DeleteObject};
        case Tree::Use::RenameFrom:
            return {GetObject, DeleteObject};
        case Tree::Use::RemoveBucket:
            return {DeleteBucket};
        case Tree::Use::MakeBucket:
            break;
    }
    return {};
}

bool is_missing(const file::Failure& failure) {
    using enum file::Refusal;
    return failure.why == NoObject || failure.why == NoBucket || failure.why == BadBucketName;
}

std::unexpected<Problem> no_such(const HdfsPath& place) {
    return problem(HdfsError::NotFound, "File does not exist: " + place.shown());
}

// Each bucket that a user creates with S3 has an ACL, and may have a region.
bool has_rules(const edge::BucketSettings& settings) {
    using enum file::Document::Kind;
    return std::ranges::any_of(
        std::array{Policy, PublicAccess, Ownership, Cors, Encryption, Tags, Lifecycle},
        [&settings](auto kind) { return !settings.text_of(kind).empty(); });
}

}  // namespace

port::Task<Answered<>> Tree::consult(const HdfsPath& place) {
    if (place.bucket.empty() || settings_.contains(place.bucket)) co_return Answered<>();
    auto found = co_await files().current_settings(place.bucket);
    if (!found) co_return problem_of(found.error(), place);
    settings_.emplace(place.bucket, std::move(*found));
    co_return Answered<>();
}

// Only the listing of the root meets buckets that were not consulted, and no policy hides a bucket.
std::string Tree::denial(Use use, const HdfsPath& place, Extent extent) const {
    const auto found = settings_.find(place.bucket);
    if (found == settings_.end()) return "";
    const std::string key = extent == Extent::Folder ? place.folder().key : place.key;
    // A new folder is just its marker.
    const bool is_prefix = extent == Extent::Folder && use != Use::Write;
    for (const policy::Action action : actions_for(use)) {
        const policy::Question question{action, place.bucket, key, is_prefix};
        if (access_.is_denied(found->second, question)) return edge::denial_of(question);
    }
    return "";
}

bool Tree::may(Use use, const HdfsPath& place, Extent extent) const {
    const Right right = right_for(use);
    if (access_.user.reads_only && right.access != users::kRead) return false;
    if (!denial(use, place, extent).empty()) return false;
    const users::Rights* rules = access_.user.restrictions();
    return !rules || std::ranges::any_of(rules->grants(), [&](const users::Grant& grant) {
        if (!grant.runs(static_cast<size_t>(right.command))) return false;
        return extent == Extent::File
                   ? grant.allows(users::Space::Object, right.access, place.name())
                   : grant.covers(users::Space::Object, right.access, place.name() + "/");
    });
}

void Tree::record_refusal(const std::string& names) const {
    const std::string user(access_.user.shown_name());
    edge::Logins(gateway_.shard, gateway_.options.guard, "webhdfs")
        .record_refusal(peer_, {"key", "toplevel", names.substr(0, 256), user, ""});
}

Answered<> Tree::require(Use use, const HdfsPath& place, Extent extent) const {
    if (may(use, place, extent)) return {};
    const std::string names = place.name() + (extent == Extent::Folder ? "/*" : "");
    record_refusal(names);
    if (std::string why = denial(use, place, extent); !why.empty())
        return problem(HdfsError::Denied, std::move(why));
    edge::Logins(gateway_.shard, gateway_.options.guard, "webhdfs")
        .record_refused_name(access_.user, "bucket", place.bucket);
    const std::string user(access_.user.shown_name());
    const std::string command(resp::command_spec(right_for(use).command).name);
    return problem(HdfsError::Denied,
                   "the user " + user + " lacks the right +" + command + " for " + names);
}

port::Task<Answered<bool>> Tree::is_folder(const HdfsPath& place) {
    const file::List first{.bucket = place.bucket, .prefix = place.folder().key, .count = 1};
    const auto page = co_await files().ask(first);
    if (!page && !is_missing(page.error())) co_return problem_of(page.error(), place);
    co_return page && (place.key.empty() || !page->entries.empty());
}

// Returns the key that keeps the parent of the place, or none if the user may not change that key.
std::string Tree::marker_above(const HdfsPath& place) const {
    if (place.key.empty()) return "";
    const HdfsPath marker{place.bucket, place.parent().folder().key};
    const bool is_own =
        may(Use::Write, marker, Extent::File) || may(Use::Remove, marker, Extent::File);
    return is_own ? marker.key : "";
}

port::Task<Answered<>> Tree::expect_empty(const HdfsPath& place) {
    const std::string prefix = place.folder().key;
    const file::List first{.bucket = place.bucket, .prefix = prefix, .after = prefix, .count = 1};
    const auto page = co_await files().ask(first);
    if (!page) co_return problem_of(page.error(), place);
    if (page->entries.empty()) co_return Answered<>();
    co_return problem(HdfsError::NotEmpty, place.shown() + " is not empty");
}

// Skips names that the user may neither list nor write, so that their existence stays hidden.
port::Task<Answered<file::Folders>> Tree::expect_no_file_above(const HdfsPath& place) {
    file::Folders folders;
    for (HdfsPath above = place.parent(); !above.key.empty(); above = above.parent()) {
        if (!may(Use::List, above, Extent::File) && !may(Use::Write, above, Extent::File)) continue;
        const file::Stat stat{above.file()};
        const auto object = co_await files().ask(stat);
        if (object) co_return problem(HdfsError::BeneathFile, above.shown() + " is not a folder");
        if (!is_missing(object.error())) co_return problem_of(object.error(), place);
        folders.absent.push_back(above.key);
    }
    co_return folders;
}

port::Task<Answered<Status>> Tree::status(const HdfsPath& place) {
    if (place.bucket.empty()) co_return Status();
    if (!place.key.empty() && may(Use::List, place, Extent::File)) {
        const file::Stat stat{place.file()};
        const auto object = co_await files().ask(stat);
        if (object) co_return Status{.file = object->entry};
        if (!is_missing(object.error())) co_return problem_of(object.error(), place);
        if (!may(Use::List, place, Extent::Folder)) co_return no_such(place);
    }
    CO_TRY(require(Use::List, place, Extent::Folder));
    const bool exists = CO_TRY(co_await is_folder(place));
    if (!exists) co_return no_such(place);
    co_return Status();
}

port::Task<Answered<Page>> Tree::list_buckets(const std::string& after) {
    Page page{.has_more = true};
    for (file::ListBuckets next{after}; page.has_more && page.items.empty();) {
        const auto found = co_await files().ask(next);
        if (!found) co_return problem_of(found.error(), {});
        for (const file::Bucket& bucket : found->items) {
            if (may(Use::List, {bucket.name}, Extent::Folder)) page.items.push_back({bucket.name});
            next.after = bucket.name;
        }
        page.has_more = found->has_more;
    }
    co_return page;
}

port::Task<Answered<Page>> Tree::list_folder(const HdfsPath& place, const std::string& after) {
    const std::string prefix = place.folder().key;
    std::map<std::string, std::optional<file::Entry>> entries;
    // Skip keys with an empty, "." or ".." component, because no path can reach them.
    const auto add = [&](std::string_view key, const std::optional<file::Entry>& entry) {
        const std::string_view name = key.substr(prefix.size());
        if (name > after && name != "." && name != "..") entries.emplace(name, entry);
    };
    Page page{.has_more = true};
    file::List next{place.bucket, prefix, "/", prefix + after};
    while (page.has_more && entries.empty()) {
        const auto found = co_await files().ask(next);
        if (!found) co_return problem_of(found.error(), place);
        for (const file::Entry& entry : found->entries)
            add(entry.key, entry);
        for (const std::string_view folder : found->prefixes)
            add(folder.substr(0, folder.size() - 1), std::nullopt);
        page.has_more = found->has_more;
        next.after = found->last;
    }
    // The name "a" precedes "a.txt", but the keys of that folder follow it. So a page that ends
    // with "a.txt" has to look for the folder.
    const std::string last = page.has_more ? entries.rbegin()->first : "";
    for (size_t end = 1; end < last.size(); ++end) {
        if (static_cast<uint8_t>(last[end]) >= '/') continue;
        const HdfsPath folder = place.child(last.substr(0, end));
        const bool exists = CO_TRY(co_await is_folder(folder));
        if (exists) add(folder.key, std::nullopt);
    }
    for (auto& [name, entry] : entries)
        page.items.push_back({name, std::move(entry)});
    co_return page;
}

port::Task<Answered<Page>> Tree::list(const HdfsPath& place, const std::string& after) {
    if (place.bucket.empty()) co_return co_await list_buckets(after);
    const Status own = CO_TRY(co_await status(place));
    if (own.file) co_return Page{{own}};
    co_return co_await list_folder(place, after);
}

// The keys of a folder are adjacent, so each slash behind what a key shares with the previous key
// begins a new folder.
port::Task<Answered<>> Tree::add_folder(const HdfsPath& place, Summary& summary) {
    file::List next{.bucket = place.bucket, .prefix = place.folder().key};
    std::string previous = next.prefix;
    ++summary.folders;
    for (bool has_more = true; has_more;) {
        const auto page = co_await files().ask(next);
        if (!page) co_return problem_of(page.error(), place);
        for (const file::Entry& entry : page->entries) {
            const auto own = std::ranges::mismatch(entry.key, previous).in1;
            summary.folders += std::count(own, entry.key.end(), '/');
            previous = entry.key;
            if (entry.key.ends_with('/')) continue;
            ++summary.files;
            summary.bytes += entry.bytes;
        }
        has_more = page->has_more;
        next.after = page->last;
    }
    co_return Answered<>();
}

port::Task<Answered<Summary>> Tree::summarize(const HdfsPath& place) {
    const Status own = CO_TRY(co_await status(place));
    if (own.file) co_return Summary{.files = 1, .bytes = own.file->bytes};
    Summary summary;
    if (!place.bucket.empty()) {
        CO_TRY(co_await add_folder(place, summary));
        co_return summary;
    }
    ++summary.folders;
    HdfsPath bucket;
    for (Page page{.has_more = true}; page.has_more;) {
        page = CO_TRY(co_await list_buckets(bucket.bucket));
        for (const Status& item : page.items) {
            bucket.bucket = item.suffix;
            CO_TRY(co_await consult(bucket));
            const bool is_open = may(Use::List, bucket, Extent::Folder);
            settings_.erase(bucket.bucket);
            if (is_open) CO_TRY(co_await add_folder(bucket, summary));
        }
    }
    co_return summary;
}

// A bucket is a parent like any other, so it is created if it is missing.
port::Task<Answered<>> Tree::provide_bucket(const HdfsPath& place) {
    const HdfsPath bucket{place.bucket};
    const bool exists = CO_TRY(co_await is_folder(bucket));
    if (exists) co_return Answered<>();
    CO_TRY(require(Use::MakeBucket, bucket, Extent::Folder));
    const file::MakeBucket make{place.bucket};
    const auto made = co_await files().ask(make);
    if (made || made.error().why == file::Refusal::BucketExists) co_return Answered<>();
    co_return problem_of(made.error(), bucket);
}

port::Task<Answered<>> Tree::make_folder(const HdfsPath& place) {
    const auto present = co_await status(place);
    if (present && present->file)
        co_return problem(HdfsError::Exists, place.shown() + " is a file");
    if (present) co_return Answered<>();
    if (present.error().kind != HdfsError::NotFound) co_return std::unexpected(present.error());
    if (place.key.empty()) co_return co_await provide_bucket(place);
    CO_TRY(require(Use::Write, place, Extent::Folder));
    CO_TRY(co_await provide_bucket(place));
    file::Commit marker{.path = place.folder()};
    marker.folders = CO_TRY(co_await expect_no_file_above(place));
    if (may(Use::List, place, Extent::File)) marker.folders.absent.push_back(place.key);
    const auto made = co_await files().ask(marker);
    if (!made) co_return problem_of(made.error(), place);
    co_return Answered<>();
}

port::Task<Answered<file::Folders>> Tree::expect_room(const HdfsPath& place, bool replaces) {
    const file::Stat stat{place.file()};
    const auto object = co_await files().ask(stat);
    if (object && replaces) co_return file::Folders();
    if (object) co_return problem(HdfsError::Exists, place.shown() + " already exists");
    if (object.error().why != file::Refusal::NoObject) co_return problem_of(object.error(), place);
    const bool is_taken = CO_TRY(co_await is_folder(place));
    if (is_taken) co_return problem(HdfsError::Exists, place.shown() + " is a folder");
    file::Folders folders = CO_TRY(co_await expect_no_file_above(place));
    folders.childless = place.folder().key;
    folders.absent.push_back(folders.childless);
    co_return folders;
}

port::Task<Answered<file::Folders>> Tree::prepare_file(const HdfsPath& place, Creation creation) {
    if (place.key.empty()) co_return problem(HdfsError::Impossible, "a file is named /BUCKET/KEY");
    CO_TRY(require(Use::Write, place, Extent::File));
    if (const auto admitted = files().admit_growth(access_.user, place.bucket); !admitted)
        co_return problem_of(admitted.error(), place);
    if (creation.makes_parent) CO_TRY(co_await provide_bucket(place));
    file::Folders folders = CO_TRY(co_await expect_room(place, creation.replaces));
    const HdfsPath parent = place.parent();
    if (creation.makes_parent || !may(Use::List, parent, Extent::Folder)) co_return folders;
    const bool has_parent = CO_TRY(co_await is_folder(parent));
    if (!has_parent) co_return no_such(parent);
    folders.parent = parent.folder().key;
    co_return folders;
}

port::Task<Answered<>> Tree::remove(const HdfsPath& place, bool is_recursive) {
    if (place.bucket.empty()) {
        const Page buckets = CO_TRY(co_await list_buckets(place.bucket));
        const bool needs_recursion = !is_recursive && !buckets.items.empty();
        co_return problem(needs_recursion ? HdfsError::NotEmpty : HdfsError::Exists,
                          "the root cannot be deleted");
    }
    const Status present = CO_TRY(co_await status(place));
    if (!present.file) co_return co_await remove_folder(place, is_recursive);
    CO_TRY(require(Use::Remove, place, Extent::File));
    const file::Remove one{
        .bucket = place.bucket, .keys = {place.key}, .folders = {.kept = marker_above(place)}};
    const auto removed = co_await files().ask(one, {}, peer_.presence);
    if (!removed) co_return problem_of(removed.error(), place);
    if (removed->count == 0) co_return no_such(place);
    co_return Answered<>();
}

port::Task<Answered<>> Tree::remove_folder(const HdfsPath& place, bool is_recursive) {
    CO_TRY(require(Use::Remove, place, Extent::Folder));
    if (place.key.empty()) CO_TRY(require(Use::RemoveBucket, place, Extent::Folder));
    if (!is_recursive) CO_TRY(co_await expect_empty(place));
    file::RemovePrefix some{.bucket = place.bucket,
                            .prefix = place.folder().key,
                            .count = file::kRenamedMax,
                            .kept = marker_above(place)};
    for (bool has_more = is_recursive; has_more;) {
        const auto removed = co_await files().ask(some, {}, peer_.presence);
        if (!removed) co_return problem_of(removed.error(), place);
        has_more = removed->has_more;
    }
    if (place.key.empty()) {
        // Spark overwrites a folder by deleting it, and would get a bucket without its rules.
        if (is_recursive) {
            const file::FindBucket search{place.bucket};
            const file::ReadEventRules read{place.bucket};
            const auto found = co_await files().ask(search);
            if (!found) co_return problem_of(found.error(), place);
            const auto events = co_await files().ask(read);
            if (!events) co_return problem_of(events.error(), place);
            if (has_rules(settings_[place.bucket]) || !found->arrivals.empty() ||
                !events->rules.empty() || found->versioning.state != file::Versioning::State::Off)
                co_return Answered<>();
        }
        const file::RemoveBucket bucket{place.bucket};
        const auto removed = co_await files().ask(bucket);
        if (!removed) co_return problem_of(removed.error(), place);
    } else if (!is_recursive) {
        const file::Remove marker{.bucket = place.bucket,
                                  .keys = {some.prefix},
                                  .folders = {.childless = some.prefix, .kept = some.kept}};
        const auto removed = co_await files().ask(marker);
        if (!removed && removed.error().why == file::Refusal::Exists)
            co_return problem(HdfsError::NotEmpty, place.shown() + " is not empty");
        if (!removed) co_return problem_of(removed.error(), place);
    }
    co_return Answered<>();
}

port::Task<Answered<>> Tree::rename(const HdfsPath& from, const HdfsPath& to, bool replaces) {
    const Status source = CO_TRY(co_await status(from));
    if (from.bucket.empty() || (!source.file && to.name().starts_with(from.name() + "/")))
        co_return problem(HdfsError::IntoItself, from.shown() + " cannot be moved into itself");
    if (from.key.empty() || to.key.empty())
        co_return problem(HdfsError::Impossible, "a bucket cannot be the source or the new name");
    const Extent extent = source.file ? Extent::File : Extent::Folder;
    CO_TRY(require(Use::RenameFrom, from, extent));
    CO_TRY(require(Use::RenameTo, to, extent));
    if (from == to) co_return Answered<>();
    file::Rename move{.from = source.file ? from.file() : from.folder(),
                      .to = source.file ? to.file() : to.folder(),
                      .is_prefix = !source.file,
                      .replaces = replaces};
    const policy::Question tagging[] = {
        {policy::Action::GetObjectTagging, from.bucket, move.from.key, move.is_prefix},
        {policy::Action::PutObjectTagging, to.bucket, move.to.key, move.is_prefix}};
    for (const policy::Question& question : tagging)
        if (from.bucket != to.bucket &&
            access_.is_denied(settings_[std::string(question.bucket)], question)) {
            record_refusal((question.bucket == from.bucket ? from : to).name());
            co_return problem(HdfsError::Denied, edge::denial_of(question));
        }
    if (move.is_prefix && replaces) move.replaces = CO_TRY(co_await is_folder(to));
    if (move.is_prefix && move.replaces) {
        CO_TRY(co_await expect_empty(to));
        move.folders.childless = move.to.key;
    } else {
        move.folders = CO_TRY(co_await expect_room(to, move.replaces));
        if (move.is_prefix) move.folders.absent.push_back(to.key);
    }
    const HdfsPath parent = to.parent();
    if (may(Use::List, parent, Extent::Folder)) move.folders.parent = parent.folder().key;
    move.folders.kept = marker_above(from);
    const auto moved = co_await files().ask(move, {}, peer_.presence);
    if (moved) co_return Answered<>();
    if (moved.error().why != file::Refusal::NoObject) co_return problem_of(moved.error(), from);
    co_return problem(HdfsError::NotFound,
                      "the folder " + parent.shown() + " or " + from.shown() + " does not exist");
}

}  // namespace asterias::edge_webhdfs
