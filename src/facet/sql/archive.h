// facet/sql/archive.h: whether the files of a server can be restored
// (docs/internals/formats/sql.md). Threading: pure.
#pragma once

#include <string>
#include <vector>

namespace asterias::sql {

// What a recovery from the newest base backup up to the segment `last` would miss, as a sentence.
// It is empty if nothing is missing. `bases` and `wal` are the ascending names in those folders.
std::string lack_of_archive(const std::vector<std::string>& bases,
                            const std::vector<std::string>& wal, const std::string& last);

}  // namespace asterias::sql
