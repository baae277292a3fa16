#include "edge/application/holdings.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/text.h"
#include "core/store/span.h"
#include "core/users/application.h"
#include "edge/file/files.h"
#include "edge/shared/api.h"
#include "edge/shared/gateway.h"
#include "edge/shared/worker.h"
#include "facet/file/settings.h"
#include "facet/file/versions.h"
#include "facet/file_commands/api.h"
#include "facet/queue/api.h"
#include "facet/topic_commands/api.h"
#include "port/co_try.h"
#include "port/scope.h"
#include "port/sync.h"
#include "proto/http/request.h"
#include "proto/policy/acl.h"
#include "proto/policy/policy.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_application {
namespace {

using Arrival = port::OneShot<execute::Outcome>;

// Resumes the waiting coroutine even if the callback that holds this is destroyed without a call.
class Pledge {
public:
    explicit Pledge(std::shared_ptr<Arrival> arrival) : arrival_(std::move(arrival)) {}
    Pledge(Pledge&&) noexcept = default;
    ~Pledge() {
        if (arrival_) keep({kv::Reply::error(edge::kNotServing)});
    }
    void keep(execute::Outcome outcome) {
        std::exchange(arrival_, nullptr)->set(std::move(outcome));
    }

private:
    std::shared_ptr<Arrival> arrival_;
};

Result<kv::Reply> unless_error(kv::Reply reply) {
    if (reply.kind != kv::Reply::Kind::Error) return reply;
    const bool may_pass = errors::is(reply, errors::TryAgain, errors::ClusterDown, errors::Unknown,
                                     errors::Locked, errors::Loading, errors::Busy);
    const Errc code = errors::is(reply, errors::NotFound) ? Errc::NotFound
                      : may_pass                          ? Errc::Unavailable
                                                          : Errc::Conflict;
    return fail(code, reply.text.str());
}

constexpr size_t kRowsOfPage = 1000;

std::string queue_prefix_of(const Owner& owner) { return "@" + owner.name + "/"; }

// Returns the rows of all pages of a list of queues, exchanges or topics.
template <typename Row>
port::Task<Result<std::vector<Row>>> list_all(AdminRunner& admin_runner, resp::Request list) {
    std::vector<Row> rows;
    for (bool has_more = true; has_more;) {
        api::Option after;
        if (!rows.empty()) after = rows.back().name;
        const kv::Reply page =
            CO_TRY(co_await admin_runner.run(resp::page_request(list, kRowsOfPage, after)));
        has_more = page.items.size() == kRowsOfPage;
        for (const kv::Reply& row : page.items)
            rows.push_back(kv::from_reply<Row>(row));
    }
    co_return rows;
}

// The list begins shortly before the name.
port::Task<Result<std::optional<api::BucketRow>>> find_bucket(AdminRunner& admin_runner,
                                                              std::string name) {
    constexpr size_t kRows = 16;
    for (std::string after = name.substr(0, name.size() - 1); after < name;) {
        const api::FileBuckets list{.after = after, .count = kRows};
        const kv::Reply page = CO_TRY(co_await admin_runner.run(list));
        for (api::BucketRow& row : kv::rows_from_reply<api::BucketRow>(page)) {
            if (row.name == name) co_return std::move(row);
            after = row.name;
        }
        if (page.items.size() < kRows) break;
    }
    co_return std::optional<api::BucketRow>();
}

// Counts the first page of uploads. An upload may end between the two commands.
port::Task<Result<uint64_t>> bytes_of_uploads(AdminRunner& admin_runner, std::string bucket) {
    const kv::Reply page = CO_TRY(co_await admin_runner.run(api::FileUploads{bucket}));
    const auto uploads = kv::rows_from_reply<api::UploadRow>(page);
    uint64_t bytes = 0;
    for (const api::UploadRow& upload : uploads) {
        const auto parts = co_await admin_runner.run(api::FileParts{upload.path, upload.upload});
        if (!parts && parts.error().code == Errc::NotFound) continue;
        if (!parts) co_return std::unexpected(parts.error());
        for (const api::PartRow& part : kv::rows_from_reply<api::PartRow>(*parts))
            bytes += part.bytes;
    }
    co_return bytes;
}

// A thing that has gone meanwhile is no error.
port::Task<Result<void>> remove_one(AdminRunner& admin_runner, resp::Request command) {
    const auto reply = co_await admin_runner.run(std::move(command));
    if (reply || reply.error().code == Errc::NotFound) co_return Result<void>();
    co_return std::unexpected(reply.error());
}

// The built-in exchanges go with their virtual host.
port::Task<Result<void>> empty_virtual_host(AdminRunner& admin_runner, std::string prefix) {
    const auto queues =
        CO_TRY(co_await list_all<api::QueueRow>(admin_runner, api::QueueList{prefix}));
    for (const api::QueueRow& queue : queues)
        CO_TRY(co_await remove_one(admin_runner, api::QueueDelete{queue.name}));
    const auto exchanges =
        CO_TRY(co_await list_all<api::ExchangeRow>(admin_runner, api::ExchangeList{prefix}));
    for (const api::ExchangeRow& exchange : exchanges) {
        const std::string_view name = exchange.name.view();
        if (name == prefix || name.starts_with(prefix + "amq.")) continue;
        CO_TRY(co_await remove_one(admin_runner, api::ExchangeDelete{exchange.name}));
    }
    co_return Result<void>();
}

port::Task<Result<std::vector<api::TopicRow>>> list_topics_of(AdminRunner& admin_runner,
                                                              const Owner& owner) {
    return list_all<api::TopicRow>(admin_runner,
                                   api::TopicList{users::topic_prefix_of(owner.name)});
}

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

// The policy goes first, because it may deny the deletions.
port::Task<Result<void>> remove_bucket(AdminRunner& admin_runner, std::string bucket) {
    const auto row = CO_TRY(co_await find_bucket(admin_runner, bucket));
    if (!row) co_return Result<void>();
    CO_TRY(co_await remove_one(admin_runner, api::FilePolicy{.bucket = bucket, .set = ""}));
    for (bool had_files = true; had_files;)
        had_files = CO_TRY(co_await remove_some_files(admin_runner, bucket));
    co_return co_await remove_one(admin_runner, api::FileDrop{bucket});
}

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

constexpr Duration kPauseNearQuota = seconds(1), kPauseFarFromQuota = seconds(3);
constexpr Duration kLongestPause = seconds(10);
constexpr int kPauseOfWork = 5;  // a slow measurement makes the pause so many times its length

class QuotaWatch final : public edge::Worker {
public:
    explicit QuotaWatch(edge::Gateway& gateway) : gateway_(gateway) {
        gateway_.watch_quota = [this](const edge::AccountPtr& account) { begin(account); };
    }
    ~QuotaWatch() override { gateway_.watch_quota = nullptr; }

    void start() override {}
    bool writes() const override { return false; }
    port::Task<> close() override {
        admin_runner_.deadline = Instant::min();
        scope_.request_stop();
        co_await scope_.close();
    }

private:
    void begin(const edge::AccountPtr& account) {
        if (!scope_.stop_requested()) scope_.spawn("application.measure", judge(account));
    }

    // Returns the present quota, or 0 if the application has none or no longer exists.
    uint64_t quota_of(const edge::Account& earlier) const {
        const edge::AccountPtr now = gateway_.options.guard->directory()->find(earlier.name);
        return now && now->usage == earlier.usage ? now->user.application.bytes_max : 0;
    }

    // After a failed measurement, the last verdict stays.
    port::Task<> judge(edge::AccountPtr account) {
        edge::Usage& usage = *account->usage;
        const bool had_grown = usage.has_grown.exchange(false);
        const Instant began = gateway_.now();
        Owner owner{account->name, account->user.application.database};
        const auto found = co_await measure(admin_runner_, std::move(owner));
        const uint64_t quota = quota_of(*account);
        if (found || quota == 0) usage.is_full = quota != 0 && found->bytes() >= quota;
        const bool is_settled = found && !had_grown && !usage.has_grown && !usage.is_full;
        if (quota == 0 || is_settled) {
            usage.is_watched = false;
            co_return;
        }
        const bool is_far = found && found->bytes() < quota / 2;
        const Duration pause =
            std::clamp<Duration>(kPauseOfWork * (gateway_.now() - began),
                                 is_far ? kPauseFarFromQuota : kPauseNearQuota, kLongestPause);
        gateway_.shard.timers().after(pause, [self = anchor_.weak(), account] {
            if (self.get()) self.get()->begin(account);
        });
    }

    edge::Gateway& gateway_;
    AdminRunner admin_runner_{gateway_, "(quota)"};
    port::Scope scope_{gateway_.shard};
    edge::Anchor<QuotaWatch> anchor_{*this};
};

}  // namespace

AdminRunner::AdminRunner(edge::Gateway& gateway, std::string user_name)
    : shard_(gateway.shard), gateway_(gateway.anchor.weak()), user_name_(std::move(user_name)) {}

Result<edge::Gateway*> AdminRunner::gateway() const {
    if (!gateway_.get()) return fail(Errc::Unavailable, std::string(edge::kNotServing));
    if (shard_.clock().now() >= deadline) return fail(Errc::Timeout, "there is more to do");
    return gateway_.get();
}

port::Task<Result<kv::Reply>> AdminRunner::run(resp::Request command, uint16_t database) {
    edge::Gateway* open = CO_TRY(gateway());
    edge::Call call{.database = database, .user = {.name = user_name_}};
    call.commands.push_back(std::move(command));
    const auto arrival = std::make_shared<Arrival>(shard_);
    open->run(std::move(call), [pledge = Pledge(arrival)](edge::Answer answer) mutable {
        pledge.keep({std::move(answer.reply)});
    });
    execute::Outcome outcome = co_await *arrival;
    co_return unless_error(std::move(outcome.reply));
}

port::Task<Result<kv::Reply>> AdminRunner::ask_files(kv::Command call) {
    edge::Gateway* open = CO_TRY(gateway());
    const auto arrival = std::make_shared<Arrival>(shard_);
    edge::files_of(*open).send(
        std::move(call), edge::Files::Manner::Plain,
        [pledge = Pledge(arrival)](const kv::Reply& reply) mutable { pledge.keep({reply}); });
    execute::Outcome outcome = co_await *arrival;
    co_return unless_error(std::move(outcome.reply));
}

port::Task<Result<AdminRunner::Size>> AdminRunner::size_of(uint16_t database) {
    edge::SpanProgress span;
    span.command = {.op = kv::Op::Count, .database = database, .number = kv::kCountSize};
    for (;;) {
        edge::Gateway* open = CO_TRY(gateway());
        const auto arrival = std::make_shared<Arrival>(shard_);
        const execute::StreamId stream(open->new_client_id());
        open->strategy.execute({span.command, {}, open->options.command_timeout, stream},
                               [pledge = Pledge(arrival)](execute::Outcome answer) mutable {
                                   pledge.keep(std::move(answer));
                               });
        execute::Outcome outcome = co_await *arrival;
        if (span.take(std::move(outcome.reply), outcome.listing.get(), 0)) break;
        span.turn_to_next();
    }
    CO_TRY(unless_error(std::move(span.found)));
    // For this question, the third figure of a database is its size.
    const auto [keys, bytes] = span.figures[database];
    co_return Size{static_cast<uint64_t>(keys), static_cast<uint64_t>(bytes)};
}

port::Task<Result<Holdings>> measure(AdminRunner& admin_runner, Owner owner) {
    const AdminRunner::Size size = CO_TRY(co_await admin_runner.size_of(owner.database));
    Holdings found{.keys = size.keys, .key_bytes = size.bytes};
    const api::QueueList list{queue_prefix_of(owner)};
    const auto queues = CO_TRY(co_await list_all<api::QueueRow>(admin_runner, list));
    found.queues = queues.size();
    for (const api::QueueRow& queue : queues) {
        found.messages += queue.ready + queue.delayed + queue.unacked;
        found.queue_bytes += queue.bytes;
    }
    const auto topics = CO_TRY(co_await list_topics_of(admin_runner, owner));
    found.topics = topics.size();
    for (const api::TopicRow& topic : topics)
        found.topic_bytes += static_cast<uint64_t>(topic.bytes);
    const auto bucket = CO_TRY(co_await find_bucket(admin_runner, owner.name));
    found.has_bucket = bucket.has_value();
    if (!bucket) co_return found;
    found.files = bucket->files;
    const uint64_t unfinished = CO_TRY(co_await bytes_of_uploads(admin_runner, owner.name));
    found.file_bytes = bucket->bytes + bucket->old_bytes + unfinished;
    co_return found;
}

port::Task<Result<void>> provide(AdminRunner& admin_runner, Owner owner) {
    CO_TRY(co_await admin_runner.run(api::VhostCreate{owner.name}));
    CO_TRY(co_await admin_runner.run(api::FileCreate{owner.name}));
    co_return Result<void>();
}

// The bucket comes first. If a retention keeps one of its files, all other data is still there.
port::Task<Result<void>> erase(AdminRunner& admin_runner, Owner owner) {
    CO_TRY(co_await remove_bucket(admin_runner, owner.name));
    const auto topics = CO_TRY(co_await list_topics_of(admin_runner, owner));
    for (const api::TopicRow& topic : topics)
        CO_TRY(co_await remove_one(admin_runner, api::TopicDelete{topic.name}));
    CO_TRY(co_await empty_virtual_host(admin_runner, queue_prefix_of(owner)));
    CO_TRY(co_await remove_one(admin_runner, api::VhostDelete{owner.name}));
    CO_TRY(co_await admin_runner.run(api::FlushDb{}, owner.database));
    co_return Result<void>();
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

// Measures the applications that have a quota and write through this node, and sets Usage::is_full.
// An application is measured again as long as it writes or is full, so an idle one costs nothing.

std::unique_ptr<edge::Worker> make_quota_watch(edge::Gateway& gateway) {
    return std::make_unique<QuotaWatch>(gateway);
}

}  // namespace asterias::edge_application
