// The parts of an application that lie in its buckets, and what buckets hinder.
#include <algorithm>

#include "base/text.h"
#include "edge/application/walks.h"
#include "facet/file/blob_calls.h"
#include "facet/file/events/calls.h"
#include "facet/file/settings.h"
#include "facet/file/versions.h"
#include "facet/file_commands/api.h"
#include "facet/route/owner.h"
#include "port/co_try.h"
#include "proto/http/request.h"
#include "proto/policy/acl.h"
#include "proto/policy/policy.h"

namespace asterias::edge_application {
namespace {

using users::Claim;

// Returns false if the bucket was empty.
port::Task<Result<bool>> remove_some_files(AdminRunner& admin_runner, std::string bucket) {
    const api::FileVersions list{.prefix = bucket, .is_recursive = true};
    const kv::Reply reply = CO_TRY(co_await admin_runner.run(list));
    const auto page = kv::from_reply<api::FileVersionPage>(reply);
    if (page.versioning == "off") {
        const api::FileDelete all{.path = bucket + "/", .is_prefix = true};
        CO_TRY(co_await remove_one(admin_runner, all));
        co_return !page.versions.empty();
    }
    for (const api::FileVersionRow& version : page.versions) {
        const api::FileDelete one{.path = version.path,
                                  .version_id = version.version_id.value_or("null")};
        CO_TRY(co_await remove_one(admin_runner, one));
    }
    co_return !page.versions.empty();
}

constexpr size_t kShownLocks = 10;

// A missing bucket or upload gives an empty answer.
template <typename Question, typename Answer = Question::Answer>
port::Task<Result<Answer>> ask_store(AdminRunner& admin_runner, Question question) {
    kv::Command call = file::command_of(question);
    const kv::Reply reply = CO_TRY(co_await admin_runner.ask_files(std::move(call)));
    auto answer = file::read<Answer>(reply);
    if (answer) co_return std::move(*answer);
    const file::Refusal why = answer.error().why;
    if (why == file::Refusal::NoBucket || why == file::Refusal::NoMultipart) co_return Answer();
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

void add_grants(const std::string& bucket, const file::Settings& settings, const std::string& user,
                Words& grants) {
    if (policy_admits(settings, user)) grants.push_back("the policy of the bucket " + bucket);
    if (acl_admits(settings, user)) grants.push_back("the ACL of the bucket " + bucket);
}

bool notifies(const file::Bucket& bucket, const file::EventRules& events,
              const std::vector<Claim>& claims) {
    return std::ranges::any_of(
               bucket.arrivals,
               [&](const auto& rule) { return route::is_claimed(rule.queue, false, claims); }) ||
           std::ranges::any_of(events.rules, [&](const file::EventRule& rule) {
               return route::is_claimed(rule.target.name, rule.target.is_topic, claims);
           });
}

// An event that waits for a queue of the application would create that queue again. One that waits
// for a webhook tells of a change that has happened, so a restore keeps it.
port::Task<Result<void>> drop_events(AdminRunner& admin_runner, Held claim, Walk walk) {
    const std::vector<Claim> claims = claim.owner.claims();
    for (file::ReadChores next;;) {
        const file::PendingWork work = CO_TRY(co_await ask_store(admin_runner, next));
        const std::string& outbox = work.outbox.queue;
        if (outbox.empty()) co_return Result<void>();
        const auto target = file::target_in(outbox).value_or(file::EventTarget{false, outbox});
        const bool is_own = file::webhook_of(target).empty()
                                ? route::is_claimed(target.name, target.is_topic, claims)
                                : walk == Walk::Erase && outbox.ends_with("/" + claim.name);
        if (!is_own) {
            next.after_queue = outbox;
            continue;
        }
        // This is refused if the collector has been quicker.
        kv::Command take = file::command_of(file::TakeArrivals{work.outbox, work.messages.size()});
        const auto taken = co_await admin_runner.ask_files(std::move(take));
        if (!taken && taken.error().code != Errc::Conflict)
            co_return std::unexpected(taken.error());
    }
}

}  // namespace

Sized walk_notifications(AdminRunner& admin_runner, Held claim, Walk walk) {
    const file::FindBucket search{claim.name};
    const file::FoundBucket bucket = CO_TRY(co_await ask_store(admin_runner, search));
    const file::ReadEventRules read{claim.name};
    const file::EventRules events = CO_TRY(co_await ask_store(admin_runner, read));
    const AdminRunner::Size size{bucket.arrivals.size() + events.rules.size()};
    if (walk == Walk::Measure) co_return size;
    if (const file::SetEventRules none{claim.name}; !events.rules.empty())
        CO_TRY(co_await ask_store(admin_runner, none));
    for (const file::ArrivalRule& rule : bucket.arrivals) {
        const file::SetArrivals none{claim.name, {rule.prefix}};
        CO_TRY(co_await ask_store(admin_runner, none));
    }
    CO_TRY(co_await drop_events(admin_runner, std::move(claim), walk));
    co_return size;
}

// A measurement counts the first page of uploads. An upload may end between two calls.
Sized walk_uploads(AdminRunner& admin_runner, Held claim, Walk walk) {
    AdminRunner::Size size;
    const file::ListMultiparts list{claim.name};
    for (bool has_more = true; has_more;) {
        const file::Multiparts page = CO_TRY(co_await ask_store(admin_runner, list));
        has_more = page.has_more && walk != Walk::Measure;
        size.keys += page.items.size();
        for (const file::Multipart& upload : page.items) {
            const file::ListParts read{{claim.name, upload.key}, upload.id, 0, file::kPartsMax};
            const file::AbortMultipart abort{read.path, upload.id};
            if (walk != Walk::Measure) CO_TRY(co_await ask_store(admin_runner, abort));
            const file::PartListing found = CO_TRY(co_await ask_store(admin_runner, read));
            for (const file::Part& part : found.parts)
                size.bytes += part.extent.bytes;
        }
    }
    co_return size;
}

// The policy goes first, because it may deny the deletions.
Sized walk_files(AdminRunner& admin_runner, Held claim, Walk walk) {
    const file::FindBucket search{claim.name};
    const file::FoundBucket bucket = CO_TRY(co_await ask_store(admin_runner, search));
    if (walk == Walk::Measure || bucket.name.empty())
        co_return AdminRunner::Size{bucket.objects, bucket.bytes + bucket.versioning.history.bytes};
    CO_TRY(co_await remove_one(admin_runner, api::FilePolicy{.bucket = claim.name, .set = ""}));
    for (bool had_files = true; had_files;)
        had_files = CO_TRY(co_await remove_some_files(admin_runner, claim.name));
    co_return AdminRunner::Size();
}

Sized walk_buckets(AdminRunner& admin_runner, Held claim, Walk walk) {
    const file::FindBucket search{claim.name};
    const file::FoundBucket bucket = CO_TRY(co_await ask_store(admin_runner, search));
    if (bucket.name.empty()) co_return AdminRunner::Size();
    if (walk != Walk::Measure) CO_TRY(co_await remove_one(admin_runner, api::FileDrop{claim.name}));
    co_return AdminRunner::Size{1};
}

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

port::Task<Result<Words>> grants_to(AdminRunner& admin_runner, std::string user) {
    Words grants;
    file::ListBuckets list;
    for (bool has_more = !admin_runner.lacks(kv::Facet::Files); has_more;) {
        const file::Buckets page = CO_TRY(co_await ask_store(admin_runner, list));
        has_more = page.has_more;
        for (const file::Bucket& bucket : page.items) {
            const file::ReadSettings read{list.after = bucket.name};
            add_grants(bucket.name, CO_TRY(co_await ask_store(admin_runner, read)), user, grants);
        }
    }
    co_return grants;
}

port::Task<Result<OtherBuckets>> other_buckets(AdminRunner& admin_runner, Owner owner) {
    const std::string& application = owner.name;
    const std::vector<Claim> claims = owner.claims();
    OtherBuckets found;
    file::ListBuckets list{.with_events = true};
    for (bool has_more = true; has_more;) {
        const file::Buckets page = CO_TRY(co_await ask_store(admin_runner, list));
        has_more = page.has_more;
        for (size_t i = 0; i < page.items.size(); ++i) {
            const std::string& name = list.after = page.items[i].name;
            if (std::ranges::count(claims, Claim{Claim::Kind::Bucket, name}) > 0) continue;
            ++found.count;
            const file::ReadSettings read{name};
            const file::Settings settings = CO_TRY(co_await ask_store(admin_runner, read));
            add_grants(name, settings, application, found.grants);
            if (notifies(page.items[i], page.events[i], claims))
                found.grants.push_back("the notifications of the bucket " + name);
        }
    }
    co_return found;
}

}  // namespace asterias::edge_application
