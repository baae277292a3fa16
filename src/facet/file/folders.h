// facet/file/folders.h: the rules of file::Folders, by which a protocol shows keys as a tree.
#pragma once

#include "facet/file/store.h"

namespace asterias::file {

// Checks all but `kept`. Call it before the first write.
FileOutcome<Nothing> check_folders(Store& store, const std::string& bucket, const Folders& folders);
// Stores an empty object under the marker's key if no key begins with it. An empty key is skipped.
void keep_folder(Store& store, const Path& marker);

}  // namespace asterias::file
