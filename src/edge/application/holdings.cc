#include "edge/application/holdings.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/names/cluster_queues.h"
#include "base/text.h"
#include "core/store/span.h"
#include "core/users/application.h"
#include "edge/application/small_data.h"
#include "edge/application/walks.h"
#include "edge/file/files.h"
#include "edge/shared/api.h"
#include "edge/shared/gateway.h"
#include "edge/shared/worker.h"
#include "facet/file_commands/api.h"
#include "facet/names/api.h"
#include "facet/queue/api.h"
#include "facet/queue/names.h"
#include "facet/topic_commands/api.h"
#include "port/co_try.h"
#include "port/scope.h"
#include "port/sync.h"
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

std::shared_ptr<Arrival> send(edge::Gateway& gateway, kv::Command command) {
    auto arrival = std::make_shared<Arrival>(gateway.shard);
    const execute::StreamId stream(gateway.new_client_id());
    gateway.strategy.execute({std::move(command), {}, gateway.options.command_timeout, stream},
                             [pledge = Pledge(arrival)](execute::Outcome answer) mutable {
                                 pledge.keep(std::move(answer));
                             });
    return arrival;
}

Result<kv::Reply> unless_error(kv::Reply reply) {
    if (reply.kind != kv::Reply::Kind::Error) return reply;
    const bool may_pass = errors::is(reply, errors::TryAgain, errors::ClusterDown, errors::Unknown,
                                     errors::Locked, errors::Loading, errors::Busy);
    const Errc code = errors::is(reply, errors::NotFound) ? Errc::NotFound
                      : may_pass                          ? Errc::Unavailable
                                                          : Errc::Conflict;
    return fail(code, reply.text.str());
}

constexpr size_t kRowsOfPage = 1000, kRestNamed = 10;

using users::Claim, users::Part;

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
               ? queue::Name::of(name).host == claim.name && !is_cluster_queue(name.view())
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

constexpr std::array kWalks{
#define PART(id, name, ...) walk_##name,
#define OF_CLUSTER(covers)
#include "core/users/owners/parts.def"
#undef PART
#undef OF_CLUSTER
};

port::Task<Result<Holdings>> walk_all(AdminRunner& admin_runner, Owner owner, Walk how,
                                      std::function<bool(const Part&)> is_chosen) {
    const std::vector<Claim> claims = owner.claims(), whole(1);
    Holdings found;
    for (const Part& part : users::kParts) {
        const size_t index = std::to_underlying(part.id);
        for (const Claim& claim : part.holder ? claims : whole) {
            if (!is_chosen(part) || part.holder.value_or(claim.kind) != claim.kind) continue;
            const Held held{claim, owner};
            const AdminRunner::Size size = CO_TRY(co_await kWalks[index](admin_runner, held, how));
            AdminRunner::Size& sum = found.sizes[index];
            sum = {sum.keys + size.keys, sum.bytes + size.bytes, sum.messages + size.messages};
        }
    }
    co_return found;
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
        const auto found = co_await measure(admin_runner_, std::move(owner), Part::Tally::Quota);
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

bool AdminRunner::lacks(kv::Facet facet) const {
    const edge::Gateway* open = gateway_.get();
    return open && open->about.feed &&
           open->about.feed->layout().parts_of({.facet = facet}).empty();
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
    const auto arrival = send(*open, std::move(command));
    co_return co_await *arrival;
}

port::Task<Result<void>> AdminRunner::write_all(std::vector<kv::Command> calls) {
    edge::Gateway* open = CO_TRY(gateway());
    std::vector<std::shared_ptr<Arrival>> arrivals;
    arrivals.reserve(calls.size());
    for (kv::Command& call : calls)
        arrivals.push_back(send(*open, std::move(call)));
    for (const std::shared_ptr<Arrival>& arrival : arrivals) {
        execute::Outcome outcome = co_await *arrival;
        CO_TRY(unless_error(std::move(outcome.reply)));
    }
    co_return Result<void>();
}

port::Task<Result<kv::Reply>> AdminRunner::ask_facet(kv::Command call) {
    if (lacks(call.facet)) co_return kv::Reply::nil();
    co_return co_await write_facet(std::move(call));
}

port::Task<Result<kv::Reply>> AdminRunner::write_facet(kv::Command call) {
    execute::Outcome outcome = CO_TRY(co_await execute(std::move(call)));
    co_return unless_error(std::move(outcome.reply));
}

// The pledge only ends the wait, because it carries no typed answer.
template <typename T>
port::Task<Result<T>> AdminRunner::ask_topics(
    std::function<void(edge::Topics&, edge::Topics::Done<T>)> ask) {
    edge::Gateway* open = CO_TRY(gateway());
    const auto arrival = std::make_shared<Arrival>(shard_);
    const auto answer = std::make_shared<Result<T>>();
    ask(edge::topics_of(*open), [answer, pledge = Pledge(arrival)](Result<T> given) mutable {
        *answer = std::move(given);
        pledge.keep({*answer ? kv::Reply::ok() : edge::error_of(answer->error().context)});
    });
    execute::Outcome outcome = co_await *arrival;
    CO_TRY(unless_error(std::move(outcome.reply)));
    co_return std::move(*answer);
}

port::Task<Result<edge::TopicPtr>> AdminRunner::find_topic(std::string name) {
    const auto ask = [&name](edge::Topics& topics, auto done) {
        topics.look_up({name}, std::move(done));
    };
    co_return CO_TRY(co_await ask_topics<std::vector<edge::TopicPtr>>(ask)).front();
}

port::Task<Result<void>> AdminRunner::store_topic(topic::Topic wanted, bool is_new,
                                                  std::string cursor) {
    const auto ask = [&](edge::Topics& topics, auto done) {
        // The saved topic had the built-in value of a setting that it lacks.
        for (const std::string_view name : kRetentionSettings)
            if (topic::given_value(topics.defaults().of_topics, name) &&
                !topic::given_value(wanted.settings, name))
                std::ignore = topic::set(wanted.settings, name, topic::value_of({}, name));
        const auto edit = [wanted](topic::Topic& topic) {
            std::tie(topic.partitions, topic.settings, topic.source, topic.owner) =
                std::tie(wanted.partitions, wanted.settings, wanted.source, wanted.owner);
            return Result<>();
        };
        auto order = is_new ? topics.creation(wanted) : edge::Topics::alteration(wanted.name, edit);
        order.feed_cursor = cursor;
        topics.change({std::move(order)}, edge::Topics::Mode::Change, std::move(done));
    };
    const auto all = CO_TRY(co_await ask_topics<edge::Topics::Outcomes>(ask));
    if (!all.front()) CO_TRY(unless_error(edge::error_of(all.front().error().context)));
    co_return Result<void>();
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

port::Task<Result<void>> remove_one(AdminRunner& admin_runner, resp::Request command) {
    const auto reply = co_await admin_runner.run(std::move(command));
    if (reply || reply.error().code == Errc::NotFound) co_return Result<void>();
    co_return std::unexpected(reply.error());
}

// Only the command line can drop the database.
Sized walk_database(AdminRunner&, Held claim, Walk) {
    co_return AdminRunner::Size{claim.owner.application.has_sql ? 1U : 0U};
}

Sized walk_topics(AdminRunner& admin_runner, Held claim, Walk walk) {
    const auto topics = CO_TRY(co_await kTopicsOf(admin_runner, claim));
    AdminRunner::Size size{topics.size()};
    for (const api::TopicRow& topic : topics) {
        size.bytes += static_cast<uint64_t>(topic.bytes);
        if (walk == Walk::Measure) continue;
        const edge::TopicPtr found = CO_TRY(co_await admin_runner.find_topic(topic.name));
        if (found && !(found->is_closed() && found->owner == admin_runner.closure))
            CO_TRY(co_await remove_one(admin_runner, api::TopicDelete{topic.name}));
    }
    co_return size;
}

port::Task<Result<void>> expect_whole(AdminRunner& admin_runner, Owner owner) {
    Words rest;
    for (const auto claims = owner.claims(); const users::Claim& claim : claims) {
        if (claim.kind != users::Claim::Kind::Topic) continue;
        const auto topics = CO_TRY(co_await kTopicsOf(admin_runner, claim));
        for (const api::TopicRow& topic : topics) {
            const edge::TopicPtr found = CO_TRY(co_await admin_runner.find_topic(topic.name));
            if (found && found->is_closed()) rest.push_back("the topic " + topic.name);
        }
    }
    if (const std::string mark = restore_mark_of(owner.name);
        !admin_runner.lacks(kv::Facet::Names)) {
        const kv::Reply page = CO_TRY(co_await admin_runner.run(api::ServiceFind{.id = mark}));
        if (!kv::from_reply<api::InstancePage<>>(page).instances.empty())
            rest.push_back("the service " + mark);
    }
    if (rest.empty()) co_return Result<void>();
    co_return fail(Errc::Conflict, "a restore of " + owner.name +
                                       " has not finished. Wait for it, or repeat it. To use the "
                                       "partly restored data instead, delete " +
                                       join_first(rest, kRestNamed));
}

// The built-in exchanges go with their virtual host. A delayed exchange takes its own queue along.
Sized walk_exchanges(AdminRunner& admin_runner, Held claim, Walk walk) {
    const auto exchanges = CO_TRY(co_await kExchangesOf(admin_runner, claim));
    AdminRunner::Size size;
    for (const api::ExchangeRow& exchange : exchanges) {
        const std::string name = queue::Name::of(exchange.name).local;
        if (name.empty() || name.starts_with("amq.")) continue;
        ++size.keys;
        if (walk != Walk::Measure)
            CO_TRY(co_await remove_one(admin_runner, api::ExchangeDelete{exchange.name}));
    }
    co_return size;
}

Sized walk_queues(AdminRunner& admin_runner, Held claim, Walk walk) {
    const auto queues = CO_TRY(co_await kQueuesOf(admin_runner, claim));
    AdminRunner::Size size{queues.size()};
    for (const api::QueueRow& queue : queues) {
        size.messages += queue.ready + queue.delayed + queue.unacked;
        size.bytes += queue.bytes;
        if (walk != Walk::Measure)
            CO_TRY(co_await remove_one(admin_runner, api::QueueDelete{queue.name}));
    }
    co_return size;
}

// The virtual host / always exists, and is never deleted.
Sized walk_hosts(AdminRunner& admin_runner, Held claim, Walk walk) {
    if (!is_named_host(claim)) co_return AdminRunner::Size();
    if (walk != Walk::Measure)
        CO_TRY(co_await remove_one(admin_runner, api::VhostDelete{claim.name}));
    const auto host = co_await admin_runner.run(api::VhostGetMeta{claim.name});
    if (!host && host.error().code != Errc::NotFound) co_return std::unexpected(host.error());
    co_return AdminRunner::Size{host ? 1U : 0U};
}

Sized walk_keys(AdminRunner& admin_runner, Held claim, Walk walk) {
    const users::Application& own = claim.owner.application;
    if (walk == Walk::Measure) co_return co_await admin_runner.size_of(own);
    for (const auto databases = databases_of(own); const uint16_t database : databases)
        CO_TRY(co_await admin_runner.run(api::FlushDb{}, database));
    if (own.is_whole) CO_TRY(co_await admin_runner.run(api::FunctionFlush{}, own.database));
    co_return AdminRunner::Size();
}

Sized walk_scripts(AdminRunner& admin_runner, Held claim, Walk) {
    const users::Application& own = claim.owner.application;
    if (own.is_whole) CO_TRY(co_await admin_runner.run(api::ScriptFlush{}, own.database));
    // A cluster that is not finalized refuses this command, and has no such records.
    for (const auto databases = databases_of(own); const uint16_t database : databases)
        std::ignore = co_await admin_runner.run(api::AsteriasImports{"keys", ""}, database);
    std::ignore = co_await admin_runner.run(api::AsteriasImports{"definitions", ""}, own.database);
    co_return AdminRunner::Size();
}

// After a restore, a stored reply would report the success of a request that has been undone.
Sized walk_replies(AdminRunner& admin_runner, Held claim, Walk) {
    CO_TRY(co_await admin_runner.forget_replies(claim.owner.name));
    co_return AdminRunner::Size();
}

uint64_t Holdings::bytes() const {
    uint64_t sum = 0;
    for (const Part& part : users::kParts)
        if (part.tally == Part::Tally::Quota) sum += of(part.id).bytes;
    return sum;
}

port::Task<Result<Holdings>> measure(AdminRunner& admin_runner, Owner owner, Part::Tally least) {
    const auto is_counted = [least](const Part& part) { return part.tally >= least; };
    return walk_all(admin_runner, std::move(owner), Walk::Measure, is_counted);
}

port::Task<Result<std::string_view>> find_use(AdminRunner& admin_runner, Claim claim) {
    const Held held{claim, {}};
    for (const Part& part : std::views::reverse(users::kParts)) {
        if (part.holder != claim.kind || part.tally < Part::Tally::Named) continue;
        const auto walk = kWalks[std::to_underlying(part.id)];
        const AdminRunner::Size size = CO_TRY(co_await walk(admin_runner, held, Walk::Measure));
        if (size.keys > 0) co_return part.noun;
    }
    co_return std::string_view();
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
    CO_TRY(co_await walk_all(admin_runner, std::move(owner), Walk::Clear, &Part::is_cleared));
    co_return Result<void>();
}

port::Task<Result<void>> erase(AdminRunner& admin_runner, Owner owner) {
    const auto all = [](const Part&) { return true; };
    const std::string mark = restore_mark_of(owner.name);
    CO_TRY(co_await walk_all(admin_runner, std::move(owner), Walk::Erase, all));
    if (admin_runner.lacks(kv::Facet::Names)) co_return Result<void>();
    co_return co_await remove_one(admin_runner, api::ServiceDeregister{mark, mark});
}

// Measures the applications that have a quota and write through this node, and sets Usage::is_full.
// An application is measured again as long as it writes or is full, so an idle one costs nothing.

std::unique_ptr<edge::Worker> make_quota_watch(edge::Gateway& gateway) {
    return std::make_unique<QuotaWatch>(gateway);
}

}  // namespace asterias::edge_application
