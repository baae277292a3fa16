#include "edge/application/holdings.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/text.h"
#include "core/store/span.h"
#include "core/users/application.h"
#include "edge/application/small_holdings.h"
#include "edge/file/files.h"
#include "edge/shared/api.h"
#include "edge/shared/gateway.h"
#include "edge/shared/worker.h"
#include "facet/file/settings.h"
#include "facet/file/versions.h"
#include "facet/file_commands/api.h"
#include "facet/queue/api.h"
#include "facet/queue/names.h"
#include "facet/topic_commands/api.h"
#include "port/co_try.h"
#include "port/scope.h"
#include "port/sync.h"
#include "proto/http/request.h"
#include "proto/policy/acl.h"
#include "proto/policy/policy.h"
#include "service/feed/channel.h"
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

using users::Claim;

std::vector<uint16_t> databases_of(const users::Application& application) {
    std::vector<uint16_t> all(application.is_whole ? kApplicationDatabases : 1);
    for (uint16_t number = 0; uint16_t& one : all)
        one = application.database ^ number++;
    return all;
}

bool is_named_host(const Claim& claim) {
    return claim.kind == Claim::Kind::Vhost && claim.name != "/";
}

bool belongs_to(const Claim& claim, const std::string& topic) { return claim.has(topic); }
bool belongs_to(const Claim& claim, const Bytes& name) {
    return claim.kind == Claim::Kind::Vhost
               ? queue::Name::of(name).host == claim.name && !users::is_cluster_queue(name.view())
               : claim.has(name.view());
}

// Returns the rows of all queues, exchanges or topics of a claim.
template <typename List, typename Row>
port::Task<Result<std::vector<Row>>> list_all(AdminRunner& admin_runner, Claim claim) {
    const std::string stem = users::stem_of(claim);
    const resp::Request list = stem.empty() ? List() : List{stem};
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
    std::erase_if(rows, [&claim](const Row& row) { return !belongs_to(claim, row.name); });
    co_return rows;
}

constexpr auto kQueuesOf = list_all<api::QueueList, api::QueueRow>;
constexpr auto kExchangesOf = list_all<api::ExchangeList, api::ExchangeRow>;
constexpr auto kTopicsOf = list_all<api::TopicList, api::TopicRow>;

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

// The built-in exchanges go with their virtual host. A delayed exchange takes its own queue along.
port::Task<Result<void>> empty_virtual_host(AdminRunner& admin_runner, Claim claim) {
    const auto exchanges = CO_TRY(co_await kExchangesOf(admin_runner, claim));
    for (const api::ExchangeRow& exchange : exchanges) {
        const std::string name = queue::Name::of(exchange.name).local;
        if (name.empty() || name.starts_with("amq.")) continue;
        CO_TRY(co_await remove_one(admin_runner, api::ExchangeDelete{exchange.name}));
    }
    const auto queues = CO_TRY(co_await kQueuesOf(admin_runner, claim));
    for (const api::QueueRow& queue : queues)
        CO_TRY(co_await remove_one(admin_runner, api::QueueDelete{queue.name}));
    co_return Result<void>();
}

port::Task<Result<void>> remove_topics(AdminRunner& admin_runner, Claim claim) {
    if (admin_runner.level >= kv::Level::Histories)
        CO_TRY(co_await remove_transactional_ids(admin_runner, claim));
    const auto topics = CO_TRY(co_await kTopicsOf(admin_runner, claim));
    for (const api::TopicRow& topic : topics)
        CO_TRY(co_await remove_one(admin_runner, api::TopicDelete{topic.name}));
    co_return co_await remove_consumer_groups(admin_runner, claim);
}

// `found` outlives the task.
port::Task<Result<void>> add_holdings(AdminRunner& admin_runner, Claim claim, Holdings& found) {
    if (claim.kind == Claim::Kind::Vhost) {
        const auto queues = CO_TRY(co_await kQueuesOf(admin_runner, claim));
        found.queues += queues.size();
        for (const api::QueueRow& queue : queues) {
            found.messages += queue.ready + queue.delayed + queue.unacked;
            found.queue_bytes += queue.bytes;
        }
    } else if (claim.kind == Claim::Kind::Topic) {
        const auto topics = CO_TRY(co_await kTopicsOf(admin_runner, claim));
        found.topics += topics.size();
        for (const api::TopicRow& topic : topics)
            found.topic_bytes += static_cast<uint64_t>(topic.bytes);
    } else if (claim.kind == Claim::Kind::Bucket) {
        const auto bucket = CO_TRY(co_await find_bucket(admin_runner, claim.name));
        if (!bucket) co_return Result<void>();
        const uint64_t unfinished = CO_TRY(co_await bytes_of_uploads(admin_runner, claim.name));
        found.files += bucket->files;
        found.file_bytes += bucket->bytes + bucket->old_bytes + unfinished;
    } else {
        const AdminRunner::Size size =
            CO_TRY(co_await walk_small(admin_runner, claim, Walk::Measure));
        found.others += size.keys;
        found.other_bytes += size.bytes;
    }
    co_return Result<void>();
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
              const std::vector<Claim>& claims) {
    const auto is_claimed = [&claims](const std::string& name, bool is_topic) {
        return std::ranges::any_of(claims, [&](const Claim& claim) {
            return claim.kind == (is_topic ? Claim::Kind::Topic : Claim::Kind::Vhost) &&
                   belongs_to(claim, Bytes::copy(name));
        });
    };
    return std::ranges::any_of(bucket.arrivals,
                               [&](const auto& rule) { return is_claimed(rule.queue, false); }) ||
           std::ranges::any_of(events.rules, [&](const file::EventRule& rule) {
               return is_claimed(rule.target.name, rule.target.is_topic);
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
        Owner owner{account->name, account->user.application};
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

port::Task<Result<execute::Outcome>> AdminRunner::execute(kv::Command command) {
    edge::Gateway* open = CO_TRY(gateway());
    const auto arrival = std::make_shared<Arrival>(shard_);
    const execute::StreamId stream(open->new_client_id());
    open->strategy.execute({std::move(command), {}, open->options.command_timeout, stream},
                           [pledge = Pledge(arrival)](execute::Outcome answer) mutable {
                               pledge.keep(std::move(answer));
                           });
    co_return co_await *arrival;
}

port::Task<Result<kv::Reply>> AdminRunner::ask_facet(kv::Command call) {
    const edge::Gateway* open = CO_TRY(gateway());
    if (open->about.feed && open->about.feed->layout().parts_of({.facet = call.facet}).empty())
        co_return kv::Reply::nil();
    co_return co_await write_facet(std::move(call));
}

port::Task<Result<kv::Reply>> AdminRunner::write_facet(kv::Command call) {
    execute::Outcome outcome = CO_TRY(co_await execute(std::move(call)));
    co_return unless_error(std::move(outcome.reply));
}

port::Task<Result<edge::SpanProgress>> AdminRunner::count(uint16_t database, int64_t question) {
    edge::SpanProgress span;
    span.command = {.op = kv::Op::Count, .database = database, .number = question};
    for (;; span.turn_to_next()) {
        execute::Outcome outcome = CO_TRY(co_await execute(span.command));
        if (span.take(std::move(outcome.reply), outcome.listing.get(), 0)) break;
    }
    CO_TRY(unless_error(span.found));
    co_return span;
}

// One question finds the databases that have keys, because most of the 16 have none.
port::Task<Result<AdminRunner::Size>> AdminRunner::size_of(users::Application application) {
    const edge::SpanProgress used = CO_TRY(co_await count(application.database, 1));
    const auto databases = databases_of(application);
    Size size;
    for (const uint16_t database : databases) {
        if (!used.figures.contains(database)) continue;
        edge::SpanProgress span = CO_TRY(co_await count(database, kv::kCountSize));
        // For this question, the third figure of a database is its size.
        const auto [keys, bytes] = span.figures[database];
        size.keys += static_cast<uint64_t>(keys);
        size.bytes += static_cast<uint64_t>(bytes);
    }
    co_return size;
}

port::Task<Result<Holdings>> measure(AdminRunner& admin_runner, Owner owner) {
    const AdminRunner::Size size = CO_TRY(co_await admin_runner.size_of(owner.application));
    Holdings found{.keys = size.keys, .key_bytes = size.bytes};
    for (const std::vector<Claim> claims = owner.claims(); const Claim& claim : claims)
        CO_TRY(co_await add_holdings(admin_runner, claim, found));
    co_return found;
}

// The virtual host / always exists, so it counts only if it has queues.
port::Task<Result<bool>> is_in_use(AdminRunner& admin_runner, Claim claim) {
    if (claim.kind == Claim::Kind::Bucket) {
        const auto bucket = CO_TRY(co_await find_bucket(admin_runner, claim.name));
        co_return bucket.has_value();
    }
    if (is_named_host(claim)) {
        const auto host = co_await admin_runner.run(api::VhostGetMeta{claim.name});
        if (!host && host.error().code != Errc::NotFound) co_return std::unexpected(host.error());
        co_return host.has_value();
    }
    Holdings found;
    CO_TRY(co_await add_holdings(admin_runner, claim, found));
    co_return found.queues + found.topics + found.others > 0;
}

port::Task<Result<void>> provide(AdminRunner& admin_runner, Owner owner) {
    for (const std::vector<Claim> claims = owner.claims(); const Claim& claim : claims) {
        if (is_named_host(claim)) CO_TRY(co_await admin_runner.run(api::VhostCreate{claim.name}));
        if (claim.kind == Claim::Kind::Bucket)
            CO_TRY(co_await admin_runner.run(api::FileCreate{claim.name}));
    }
    co_return Result<void>();
}

port::Task<Result<void>> clear_for_restore(AdminRunner& admin_runner, Owner owner) {
    for (const std::vector<Claim> claims = owner.claims(); const Claim& claim : claims) {
        if (claim.kind == Claim::Kind::Topic) CO_TRY(co_await remove_topics(admin_runner, claim));
        if (claim.kind == Claim::Kind::Vhost)
            CO_TRY(co_await empty_virtual_host(admin_runner, claim));
        if (claim.kind == Claim::Kind::Etcd)
            CO_TRY(co_await revoke_etcd_leases(admin_runner, owner.name));
        if (claim.kind > Claim::Kind::Topic && claim.is_restored())
            CO_TRY(co_await walk_small(admin_runner, claim, Walk::Erase));
    }
    const users::Application& own = owner.application;
    for (const auto databases = databases_of(own); const uint16_t database : databases)
        CO_TRY(co_await admin_runner.run(api::FlushDb{}, database));
    if (own.is_whole) CO_TRY(co_await admin_runner.run(api::FunctionFlush{}, own.database));
    co_return Result<void>();
}

// The buckets come first. If a retention keeps one of their files, all other data is still there.
// The sessions of MQTT go before its topics, because a will may leave a retained message.
port::Task<Result<void>> erase(AdminRunner& admin_runner, Owner owner) {
    const std::vector<Claim> claims = owner.claims();
    for (const Claim& claim : claims)
        if (claim.kind == Claim::Kind::Bucket)
            CO_TRY(co_await remove_bucket(admin_runner, claim.name));
    if (std::ranges::count(claims, Claim::Kind::Mqtt, &Claim::kind) > 0)
        CO_TRY(co_await end_mqtt_sessions(admin_runner, owner.name));
    for (const Claim& claim : claims)
        if (!claim.is_restored()) CO_TRY(co_await walk_small(admin_runner, claim, Walk::Erase));
    CO_TRY(co_await clear_for_restore(admin_runner, owner));
    for (const Claim& claim : claims)
        if (is_named_host(claim))
            CO_TRY(co_await remove_one(admin_runner, api::VhostDelete{claim.name}));
    const users::Application& own = owner.application;
    if (own.is_whole) CO_TRY(co_await admin_runner.run(api::ScriptFlush{}, own.database));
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
            if (policy_admits(settings, application))
                found.grants.push_back("the policy of the bucket " + name);
            if (acl_admits(settings, application))
                found.grants.push_back("the ACL of the bucket " + name);
            if (notifies(page.items[i], page.events[i], claims))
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
