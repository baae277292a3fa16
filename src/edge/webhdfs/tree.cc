#include "edge/webhdfs/tree.h"

#include <algorithm>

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
        case Tree::Use::Rename:
            break;
    }
    return {FileRename, static_cast<users::Access>(users::kRead | users::kWrite)};
}

bool is_missing(const file::Failure& failure) {
    using enum file::Refusal;
    return failure.why == NoObject || failure.why == NoBucket || failure.why == BadBucketName;
}

std::unexpected<Problem> no_such(const Place& place) {
    return problem(Trouble::NotFound, "File does not exist: " + place.shown());
}

}  // namespace

bool Tree::may(Use use, const Place& place, Extent extent) const {
    const Right right = right_for(use);
    if (user_.reads_only && right.access != users::kRead) return false;
    const users::Rights* rules = user_.restrictions();
    return !rules || std::ranges::any_of(rules->grants(), [&](const users::Grant& grant) {
        if (!grant.runs(static_cast<size_t>(right.command))) return false;
        return extent == Extent::File
                   ? grant.allows(users::Space::Key, right.access, place.name())
                   : grant.covers(users::Space::Key, right.access, place.name() + "/");
    });
}

Answered<> Tree::require(Use use, const Place& place, Extent extent) const {
    if (may(use, place, extent)) return {};
    const std::string names = place.name() + (extent == Extent::Folder ? "/*" : "");
    const std::string user(user_.shown_name());
    edge::Logins(gateway_.shard, gateway_.options.guard, "webhdfs")
        .record_refusal(peer_, {"key", "toplevel", names.substr(0, 256), user, ""});
    const std::string command(resp::command_spec(right_for(use).command).name);
    return problem(Trouble::Denied,
                   "the user " + user + " lacks the right +" + command + " for " + names);
}

port::Task<Answered<bool>> Tree::is_folder(const Place& place) {
    const file::List first{.bucket = place.bucket, .prefix = place.folder().key, .count = 1};
    const auto page = co_await files().ask(first);
    if (!page && !is_missing(page.error())) co_return problem_of(page.error(), place);
    co_return page && (place.key.empty() || !page->entries.empty());
}

// Skips names that the user may neither list nor write, so that their existence stays hidden.
port::Task<Answered<>> Tree::expect_no_file_above(const Place& place) {
    for (size_t end = place.key.find('/'); end != std::string::npos;
         end = place.key.find('/', end + 1)) {
        const Place above{place.bucket, place.key.substr(0, end)};
        if (!may(Use::List, above, Extent::File) && !may(Use::Write, above, Extent::File)) continue;
        const file::Stat stat{above.file()};
        const auto object = co_await files().ask(stat);
        if (object) co_return problem(Trouble::BeneathFile, above.shown() + " is not a folder");
        if (!is_missing(object.error())) co_return problem_of(object.error(), place);
    }
    co_return Answered<>();
}

port::Task<Answered<Status>> Tree::status(const Place& place) {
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

port::Task<Answered<>> Tree::list_buckets(const std::function<void(const Status&)>& take) {
    for (file::ListBuckets next;;) {
        const auto page = co_await files().ask(next);
        if (!page) co_return problem_of(page.error(), {});
        for (const file::Bucket& bucket : page->items)
            if (may(Use::List, {bucket.name}, Extent::Folder)) take({bucket.name});
        if (!page->has_more) co_return Answered<>();
        next.after = page->items.back().name;
    }
}

port::Task<Answered<>> Tree::list(const Place& place, std::function<void(const Status&)> take) {
    if (place.bucket.empty()) co_return co_await list_buckets(take);
    const Status own = CO_TRY(co_await status(place));
    if (own.file) {
        take(own);
        co_return Answered<>();
    }
    file::List next{.bucket = place.bucket, .prefix = place.folder().key, .delimiter = "/"};
    // Skip keys with an empty, "." or ".." component, because no path can reach them.
    const auto add = [&](std::string_view key, std::optional<file::Entry> entry) {
        const std::string_view name = key.substr(next.prefix.size());
        if (!name.empty() && name != "." && name != "..") take({std::string(name), entry});
    };
    for (size_t count = 0;;) {
        const auto page = co_await files().ask(next);
        if (!page) co_return problem_of(page.error(), place);
        if ((count += page->entries.size() + page->prefixes.size()) > kListedFilesMax)
            co_return problem(Trouble::Failed,
                              place.shown() + " has more than 200000 entries (webhdfs-listed-max)");
        for (const file::Entry& entry : page->entries)
            add(entry.key, entry);
        for (const std::string_view prefix : page->prefixes)
            add(prefix.substr(0, prefix.size() - 1), std::nullopt);
        if (!page->has_more) co_return Answered<>();
        next.after = page->last;
    }
}

port::Task<Answered<>> Tree::make_folder(const Place& place) {
    const auto present = co_await status(place);
    if (present && present->file) co_return problem(Trouble::Exists, place.shown() + " is a file");
    if (present) co_return Answered<>();
    const Trouble why = present.error().kind;
    if (why != Trouble::NotFound) co_return std::unexpected(present.error());
    CO_TRY(require(place.key.empty() ? Use::MakeBucket : Use::Write, place, Extent::Folder));
    if (place.key.empty()) {
        const file::MakeBucket make{place.bucket};
        const auto made = co_await files().ask(make);
        if (made || made.error().why == file::Refusal::BucketExists) co_return Answered<>();
        co_return problem_of(made.error(), place);
    }
    CO_TRY(co_await expect_no_file_above(place));
    const file::Commit marker{.path = place.folder(), .condition = {.is_absent = true}};
    const auto made = co_await files().ask(marker);
    if (made || made.error().why == file::Refusal::Exists) co_return Answered<>();
    co_return problem_of(made.error(), place);
}

port::Task<Answered<>> Tree::expect_room(const Place& place, bool replaces) {
    if (place.key.empty()) co_return problem(Trouble::Invalid, "a file is named /BUCKET/KEY");
    const file::Stat stat{place.file()};
    const auto object = co_await files().ask(stat);
    if (object && replaces) co_return Answered<>();
    if (object) co_return problem(Trouble::Exists, place.shown() + " already exists");
    if (object.error().why != file::Refusal::NoObject) co_return problem_of(object.error(), place);
    const bool is_taken = CO_TRY(co_await is_folder(place));
    if (is_taken) co_return problem(Trouble::Exists, place.shown() + " is a folder");
    co_return co_await expect_no_file_above(place);
}

port::Task<Answered<>> Tree::remove(const Place& place, bool is_recursive) {
    if (place.bucket.empty()) co_return problem(Trouble::Denied, "the root cannot be deleted");
    const Status present = CO_TRY(co_await status(place));
    if (!present.file) co_return co_await remove_folder(place, is_recursive);
    CO_TRY(require(Use::Remove, place, Extent::File));
    const file::Remove one{.bucket = place.bucket, .keys = {place.key}};
    const auto removed = co_await files().ask(one);
    if (!removed) co_return problem_of(removed.error(), place);
    if (removed->count == 0) co_return no_such(place);
    co_return Answered<>();
}

port::Task<Answered<>> Tree::remove_folder(const Place& place, bool is_recursive) {
    CO_TRY(require(Use::Remove, place, Extent::Folder));
    if (place.key.empty()) CO_TRY(require(Use::RemoveBucket, place, Extent::Folder));
    const std::string prefix = place.folder().key;
    for (bool has_more = is_recursive; has_more;) {
        const file::RemovePrefix some{place.bucket, prefix};
        const auto removed = co_await files().ask(some);
        if (!removed) co_return problem_of(removed.error(), place);
        has_more = removed->has_more;
    }
    if (place.key.empty()) {
        const file::RemoveBucket bucket{place.bucket};
        const auto removed = co_await files().ask(bucket);
        if (!removed) co_return problem_of(removed.error(), place);
    } else if (!is_recursive) {
        const file::List rest{
            .bucket = place.bucket, .prefix = prefix, .after = prefix, .count = 1};
        const auto page = co_await files().ask(rest);
        if (!page) co_return problem_of(page.error(), place);
        if (!page->entries.empty())
            co_return problem(Trouble::NotEmpty, place.shown() + " is not empty");
        const file::Remove marker{.bucket = place.bucket, .keys = {prefix}};
        const auto removed = co_await files().ask(marker);
        if (!removed) co_return problem_of(removed.error(), place);
    }
    co_return Answered<>();
}

port::Task<Answered<>> Tree::rename(const Place& from, const Place& to, bool replaces) {
    if (from.key.empty() || to.key.empty())
        co_return problem(Trouble::Unsupported, "a bucket cannot be renamed or replaced");
    const Status source = CO_TRY(co_await status(from));
    const Extent extent = source.file ? Extent::File : Extent::Folder;
    CO_TRY(require(Use::Rename, from, extent));
    CO_TRY(require(Use::Rename, to, extent));
    if (from == to) co_return Answered<>();
    const file::Rename move{.from = source.file ? from.file() : from.folder(),
                            .to = source.file ? to.file() : to.folder(),
                            .is_prefix = !source.file,
                            .replaces = replaces && source.file};
    CO_TRY(co_await expect_room(to, move.replaces));
    const auto moved = co_await files().ask(move);
    if (!moved) co_return problem_of(moved.error(), from);
    co_return Answered<>();
}

}  // namespace asterias::edge_webhdfs
