// tool/sql/words.h: names, times and passwords. Errors: InvalidArgument. Threading: pure functions.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"
#include "base/time.h"
#include "tool/sql/limits.def"

namespace asterias::sql {

// Checks the name of a new server, database or table.
Result<> check_name(const std::string& name);
// Parses a time in the format of PostgreSQL or RFC 3339. A time without a zone is in UTC.
Result<WallTime> read_time(const std::string& text);
// True if the text is such a time, and has no zone.
bool lacks_zone(const std::string& text);
// Returns a warning if such a time would mean another moment on this machine's clock than in UTC.
std::optional<std::string> zone_warning(const std::string& text);
// Returns a text such as "2026-03-01 09:12:40+00", with fractional seconds if there are any.
std::string text_of(WallTime time);

// Names and errors from PostgreSQL must not control the terminal. Line ends are kept.
std::string printable(std::string text);

struct Password {
    std::string text, salt;

    // Returns the SCRAM verifier that PostgreSQL stores (RFC 5802, RFC 7677).
    std::string verifier() const;
};

}  // namespace asterias::sql
