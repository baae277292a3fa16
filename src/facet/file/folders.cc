#include "facet/file/folders.h"

#include <tuple>

#include "facet/file/objects.h"

namespace asterias::file {
namespace {

bool has_key_under(Store& store, const Path& prefix, std::string_view from = {}) {
    return !store.with_prefix(key_of(prefix), 1, from).empty();
}

}  // namespace

FileOutcome<Nothing> check_folders(Store& store, const std::string& bucket,
                                   const Folders& folders) {
    for (const std::string& key : folders.absent)
        TRY(find_if(store, {bucket, key}, {.is_absent = true}));
    const Path childless{bucket, folders.childless};
    if (!childless.key.empty() && has_key_under(store, childless, key_of(childless) + '\0'))
        return refuse(Refusal::Exists);
    // Version 0.2 lets folders vanish, so a parent can be required only when that version is gone.
    if (!folders.parent.empty() && store.run().context.level >= kv::Level::Packs &&
        !has_key_under(store, {bucket, folders.parent}))
        return refuse(Refusal::NoObject);
    return Nothing();
}

// A refusal of the marker must not fail the change, which is already made.
void keep_folder(Store& store, const Path& marker) {
    if (!marker.key.empty() && !has_key_under(store, marker))
        std::ignore = commit_object(store, Commit{marker});
}

}  // namespace asterias::file
