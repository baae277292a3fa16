// edge/s3/lifecycle/document.h: reads and writes the XML of a bucket's lifecycle rules. It is not
// in proto/s3, because the store needs the same rules and must not link that module.
// Threading: pure functions.
#pragma once

#include "facet/file/lifecycle/rules.h"
#include "proto/s3/xml.h"

namespace asterias::edge_s3 {

// Parses the body of PutBucketLifecycleConfiguration, and gives each rule without an ID a new one.
// An unknown element inside a rule is refused, because ignoring it could widen a deletion.
s3::Checked<std::vector<file::LifecycleRule>> read_lifecycle(std::string_view text);
s3::Document lifecycle_document(const std::vector<file::LifecycleRule>& rules);

}  // namespace asterias::edge_s3
