// edge/file/questions.h: what the commands FILE.* mean to the policy of a bucket.
// Threading: a pure function.
#pragma once

#include "facet/file_commands/requests.h"
#include "proto/policy/question.h"

namespace asterias::edge {

// Returns the actions of S3 that would have the same effect. They refer to the request's strings.
std::vector<policy::Question> questions_of(const file_commands::Request& request);

}  // namespace asterias::edge
