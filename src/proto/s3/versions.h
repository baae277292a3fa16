// proto/s3/versions.h: parses the documents and headers of versioning, object lock and tags.
// Threading: values and pure functions.
#pragma once

#include "proto/s3/xml.h"

namespace asterias::s3 {

// Parses the body of PutBucketVersioning. Returns true for Enabled, and false for Suspended.
Checked<bool> read_versioning(std::string_view text);

// The values have the order of file::RetentionMode.
enum class LockMode : uint8_t { None, Governance, Compliance };
std::string_view name_of(LockMode mode);

struct LockRule {
    LockMode mode = LockMode::None;
    uint32_t days = 0, years = 0;
};
// Parses the body of PutObjectLockConfiguration. The period may be at most `years_max` long.
Checked<LockRule> read_lock_configuration(std::string_view text, uint32_t years_max);

struct Retention {
    LockMode mode = LockMode::None;
    int64_t until_ms = 0;
};
// These parse the body of PutObjectRetention, and the headers of a new object. The date must lie
// after `now_ms`.
Checked<Retention> read_retention(std::string_view text, int64_t now_ms);
Checked<Retention> retention_in(const Request& request, int64_t now_ms);

// These parse the body of PutObjectLegalHold, and the header of a new object. True means ON.
Checked<bool> read_legal_hold(std::string_view text);
Checked<std::optional<bool>> legal_hold_in(const Request& request);

// The following functions return at most `most` valid tags, sorted by their keys.
// Parses the body of PutObjectTagging or PutBucketTagging.
Checked<http::Pairs> read_tagging(std::string_view text, size_t most);
// Parses the children <Tag> of an element.
Checked<http::Pairs> tags_under(const Element& parent, size_t most);
// Parses the form of the header x-amz-tagging, which query_of() writes.
Checked<http::Pairs> tags_in_query(std::string_view text, size_t most);
std::string query_of(const http::Pairs& tags);

}  // namespace asterias::s3
