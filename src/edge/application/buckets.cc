#include "edge/application/buckets.h"

#include <algorithm>

#include "base/text.h"
#include "core/users/application.h"
#include "facet/file/settings.h"
#include "facet/file/versions.h"
#include "port/co_try.h"
#include "proto/http/request.h"
#include "proto/policy/acl.h"
#include "proto/policy/policy.h"

namespace asterias::edge_application {
namespace {

constexpr size_t kShownLocks = 10;

// A missing bucket gives an empty answer.
template <typename Question, typename Answer = Question::Answer>
port::Task<Result<Answer>> ask_store(AdminRunner& admin_runner, Question question) {
    kv::Command call = file::command_of(question);
    const kv::Reply reply = CO_TRY(co_await admin_runner.ask_files(std::move(call)));
    auto answer = file::read<Answer>(reply);
    if (answer) co_return std::move(*answer);
    if (answer.error().why == file::Refusal::NoBucket) co_return Answer();
    co_return fail(Errc::Unavailable, answer.error().text);
}

// Returns an empty text if the version can be deleted.
std::string hindrance_of(const file::Lock& lock, WallTime now) {
    const auto [mode, until_ms] = lock.retention;
    Words locks;
    if (lock.hold == file::LegalHold::On)
        locks.emplace_back("a legal hold, which PutObjectLegalHold ends");
    if (mode != file::RetentionMode::None && until_ms > now.millis())
        locks.push_back("a retention until " + http::date_of(until_ms / 1000) +
                        (mode == file::RetentionMode::Governance
                             ? ", which asterias file rm --bypass-governance overrides"
                             : ""));
    return join_text(locks, ", and ");
}

bool policy_admits(const file::Settings& settings, const std::string& user) {
    const auto parsed = policy::Policy::parse(settings.text_of(file::Document::Kind::Policy));
    return parsed && std::ranges::any_of(parsed->statements, [&user](const policy::Statement& one) {
               return !one.denies && one.principals.users.contains(user);
           });
}

// A grant to the owner of a bucket gives no right.
bool acl_admits(const file::Settings& settings, const std::string& user) {
    const auto acl = policy::Acl::parse(settings.text_of(file::Document::Kind::Acl));
    return acl.owner != user && std::ranges::count(acl.grants, user, &policy::Grant::user) > 0;
}

bool notifies(const file::Bucket& bucket, const file::EventRules& events,
              const std::string& application) {
    const std::string queues = "@" + application + "/",
                      topics = users::topic_prefix_of(application);
    return std::ranges::any_of(bucket.arrivals,
                               [&](const auto& rule) { return rule.queue.starts_with(queues); }) ||
           std::ranges::any_of(events.rules, [&](const file::EventRule& rule) {
               return rule.target.name.starts_with(rule.target.is_topic ? topics : queues);
           });
}

}  // namespace

port::Task<Result<Words>> locked_files(AdminRunner& admin_runner, std::string bucket,
                                       WallTime now) {
    const file::FindBucket search{bucket};
    const file::FoundBucket found = CO_TRY(co_await ask_store(admin_runner, search));
    Words locked;
    file::ListVersions list{.bucket = bucket};
    for (bool has_more = found.versioning.has_object_lock; has_more;) {
        const file::Versions page = CO_TRY(co_await ask_store(admin_runner, list));
        for (const file::Version& version : page.versions) {
            const std::string hindrance = hindrance_of(version.lock, now);
            if (hindrance.empty()) continue;
            if (locked.size() == kShownLocks) {
                locked.push_back("more files are locked. See asterias file ls --versions " +
                                 bucket);
                co_return locked;
            }
            locked.push_back("the version " + file::version_text(version.id) + " of " + bucket +
                             "/" + without_controls(version.entry.key) + " has " + hindrance);
        }
        has_more = page.has_more;
        list.after = page.last;
        list.after_id = page.last_id;
    }
    co_return locked;
}

port::Task<Result<OtherBuckets>> other_buckets(AdminRunner& admin_runner, std::string application) {
    OtherBuckets found;
    file::ListBuckets list{.with_events = true};
    for (bool has_more = true; has_more;) {
        const file::Buckets page = CO_TRY(co_await ask_store(admin_runner, list));
        has_more = page.has_more;
        for (size_t i = 0; i < page.items.size(); ++i) {
            const std::string& name = list.after = page.items[i].name;
            if (name == application) continue;
            ++found.count;
            const file::ReadSettings read{name};
            const file::Settings settings = CO_TRY(co_await ask_store(admin_runner, read));
            if (policy_admits(settings, application))
                found.grants.push_back("the policy of the bucket " + name);
            if (acl_admits(settings, application))
                found.grants.push_back("the ACL of the bucket " + name);
            if (notifies(page.items[i], page.events[i], application))
                found.grants.push_back("the notifications of the bucket " + name);
        }
    }
    co_return found;
}

}  // namespace asterias::edge_application
