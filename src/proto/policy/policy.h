// proto/policy/policy.h: the policy of a bucket, in the JSON of Amazon S3.
// 1. parse() refuses, by name, each part that evaluate() could not enforce.
// 2. An evaluation takes at most about kStepsMax steps, whatever the policy and the request are.
// Reference: "IAM JSON policy reference" in the user guide of AWS IAM. Threading: values.
#pragma once

#include <bitset>
#include <set>

#include "proto/policy/condition.h"

namespace asterias::policy {

struct Principals {
    bool has_everyone = false;
    bool has_account = false;  // an account's ID, or the ARN of its root
    std::set<std::string, std::less<>> users{};
};

struct Statement {
    bool denies = false;
    Principals principals{};
    std::bitset<std::size(kActions)> actions{};
    std::vector<Pattern> resources{};  // without arn:aws:s3:::
    bool negates_principals = false, negates_resources = false;
    std::vector<Condition> conditions{};
    bool is_public = false;  // it allows something, and names neither users nor a small network
};

struct Policy {
    std::vector<Statement> statements{};

    // Errors: InvalidArgument, with a sentence for the author of the policy.
    static Result<Policy> parse(std::string_view text);
    // The policy of a temporary key has no principals, and may also name other services than S3.
    static Result<Policy> parse_for_session(std::string_view text);
    // Refuses a policy with a resource that lies outside of the bucket. Errors: as for parse().
    Result<void> check_resources(const std::string& bucket) const;

    struct Effects {
        Truth denies = Truth::No;
        Truth allows_the_public = Truth::No, allows_this_sender = Truth::No;
    };
    Effects evaluate(Inquiry& inquiry) const;
    bool is_public() const;
};

}  // namespace asterias::policy
