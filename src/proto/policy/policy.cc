// Evaluates a policy. parse.cc reads it.
#include "proto/policy/policy.h"

#include <algorithm>

namespace asterias::policy {
namespace {

// As in S3, a Deny for an account applies to all its users, but an Allow or an exception for an
// account applies only to its root, for which administrators stand here.
bool names_sender(const Statement& statement, const Sender& sender) {
    const Principals& named = statement.principals;
    const bool means_all_users = statement.denies && !statement.negates_principals;
    const std::string& user = sender.user.empty() ? sender.guest : sender.user;
    const bool is_of_account = means_all_users ? !user.empty() : sender.is_administrator;
    const bool is_named =
        named.has_everyone || (named.has_account && is_of_account) || named.users.contains(user);
    return is_named != statement.negates_principals;
}

Truth names_resource(const Statement& statement, const std::string& name, Inquiry& inquiry) {
    const Question& question = inquiry.question;
    const bool is_prefix = question.is_prefix && row_of(question.action).subject == Subject::Object;
    Truth any = Truth::No;
    for (const Pattern& resource : statement.resources) {
        any = std::max(any, is_prefix ? resource.matches_under(name, inquiry)
                                      : resource.matches(name, inquiry));
        if (any == Truth::Yes) break;
    }
    return statement.negates_resources ? !any : any;
}

Truth applies(const Statement& statement, const std::string& name, Inquiry& inquiry) {
    const Action action = inquiry.question.action;
    if (!statement.actions[std::to_underlying(action)] || !names_sender(statement, inquiry.sender))
        return Truth::No;
    const bool was_judged = inquiry.sender.continues_upload && action == Action::PutObject;
    Truth all = names_resource(statement, name, inquiry);
    for (const Condition& condition : statement.conditions) {
        if (all == Truth::No) break;
        all = std::min(all, was_judged && condition.is_about_upload_header()
                                ? truth_of(!statement.denies)
                                : condition.holds(inquiry));
    }
    return all;
}

}  // namespace

Policy::Effects Policy::evaluate(Inquiry& inquiry) const {
    const Question& question = inquiry.question;
    std::string name(question.bucket);
    if (row_of(question.action).subject == Subject::Object) name.append("/").append(question.key);
    Effects effects;
    for (const Statement& statement : statements) {
        Truth& effect = statement.denies      ? effects.denies
                        : statement.is_public ? effects.allows_the_public
                                              : effects.allows_this_sender;
        if (effect != Truth::Yes) effect = std::max(effect, applies(statement, name, inquiry));
    }
    return effects;
}

bool Policy::is_public() const { return std::ranges::any_of(statements, &Statement::is_public); }

Result<void> Policy::check_resources(const std::string& bucket) const {
    const Sender sender;
    const Question question{Action::ListBucket, bucket};
    Inquiry inquiry{sender, question};
    for (const Statement& statement : statements)
        for (const Pattern& resource : statement.resources)
            if (!resource.may_begin_with(bucket + "/") &&
                resource.matches(bucket, inquiry) == Truth::No)
                return fail(Errc::InvalidArgument,
                            "each resource of the policy must be arn:aws:s3:::" + bucket +
                                ", or begin with arn:aws:s3:::" + bucket + "/");
    return {};
}

}  // namespace asterias::policy
