// tool/sql/words.h: names, times and passwords. Errors: InvalidArgument. Threading: pure functions.
#pragma once

#include <string>

#include "base/result.h"
#include "base/time.h"
#include "tool/sql/limits.def"

namespace asterias::sql {

// For a new server, database or table.
Result<> check_name(const std::string& name);
// Takes what PostgreSQL and RFC 3339 write. A time without a zone is in UTC.
Result<WallTime> read_time(const std::string& text);
// "2026-03-01 09:12:40+00", with decimals if it has any.
std::string text_of(WallTime time);

struct Password {
    std::string text, salt;

    // As PostgreSQL stores it (RFC 5802, RFC 7677).
    std::string verifier() const;
};

}  // namespace asterias::sql
