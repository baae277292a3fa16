// A queue gets every message that was not acknowledged: first those that consumers had, then those
// that waited. The cluster cannot tell which of them a consumer has taken since an interruption, so
// the queue must be empty.
#include "client/console/text.h"
#include "core/catalogue/units.h"
#include "facet/queue/api.h"
#include "facet/queue/groups/places.h"
#include "facet/queue/import/import.h"
#include "facet/queue/names.h"
#include "facet/queue/records.h"
#include "proto/amqp/table.h"
#include "tool/fetch/fetch.h"
#include "tool/transfer/transfer_report.h"
#include "wire/errors/kinds.h"
#include "wire/json/json.h"

namespace asterias::app::fetch {
namespace {

using queue::Kind;

constexpr size_t kMessagesAtOnce = 500, kMessageBytesAtOnce = 4 * 1024 * 1024;
constexpr size_t kBytesBesideMessage = 64;
constexpr size_t kRankAt = 13;  // in the key of a waiting message

// Returns the options of QUEUE.CREATE that make `wanted` of the settings `given`.
Link::Command options_for(const queue::Settings& wanted, const queue::Settings& given,
                          const queue::Name& name) {
    Link::Command options;
    const auto add = [&](const char* option, uint64_t queue::Settings::* member) {
        if (const uint64_t value = wanted.*member; value != given.*member)
            options.insert(options.end(),
                           {option, std::to_string(value == queue::kNone ? 0 : value)});
    };
    add("LEASE", &queue::Settings::lease_ms);
    add("BACKOFF", &queue::Settings::backoff_ms);
    add("BACKOFFMAX", &queue::Settings::backoff_max_ms);
    add("ATTEMPTS", &queue::Settings::attempts);
    add("MAXLEN", &queue::Settings::max_length);
    add("MAXBYTES", &queue::Settings::max_bytes);
    add("MAXAGE", &queue::Settings::max_age_ms);
    add("DEDUPWINDOW", &queue::Settings::dedup_ms);
    if (wanted.overflow != given.overflow)
        options.insert(options.end(), {"OVERFLOW", std::string(name_of(wanted.overflow))});
    if (wanted.dead_letters == queue::DeadLetters::ToQueue && wanted.dead_key.view() != name.local)
        options.insert(options.end(), {"DEADLETTER", name.beside(wanted.dead_key.view()).str()});
    return options;
}

// A copy must keep its messages, and must not send them to the queues that its original feeds.
queue::Definition without_expiry(queue::Definition copy) {
    amqp::Table arguments = amqp::read_table(copy.arguments);
    std::erase_if(arguments, [](const amqp::Field& one) {
        const std::string_view name = one.name.view();
        return name == "x-message-ttl" || name == "x-expires" || name.starts_with("x-dead-letter-");
    });
    copy.arguments = amqp::write_table(arguments);
    copy.settings.max_age_ms = queue::kNone;
    copy.settings.dead_letters = queue::DeadLetters::Beside;
    return copy;
}

class QueueFetch {
public:
    explicit QueueFetch(const Job& job) : job_(job) {}

    Result<FetchOutcome> run() {
        // In the restore of an application, dead letters of its other queues may come first.
        const bool exists = !job_.is_loaded && TRY(check_target());
        TRY(job_.load(
            {[](std::string_view name) { return catalogue::unit_of(name) == "@queues"; }}));
        const std::string host = queue::Name::of(Bytes::copy(job_.name)).host;
        const Records owner = TRY(job_.source.queues_of(host));
        const auto id = TRY(owner.get_as<queue::Number>(key_of(Kind::QueueName, job_.name)));
        if (!id) return not_saved(job_, "queue");
        const auto saved = TRY(owner.need<queue::Definition>(key_of(Kind::Definition, id->value)));
        if (saved.home > kv::kQueueGroupsMax)
            return fail(Errc::Corrupt, "a record of the backup is malformed");
        const Records home = TRY(job_.source.queues_of(host, saved.home));
        // An application has its policies and bindings already, and a copy must not get messages.
        const bool comes_back = !exists && !job_.is_loaded && job_.as == job_.name;
        const bool is_copy = !job_.is_loaded && job_.as != job_.name;
        if (comes_back && saved.governed) TRY(check_policies(saved));
        if (!job_.is_loaded && !is_copy) TRY(check_dead_letters(owner, saved, id->value));
        if (job_.is_dry_run) return std::move(outcome_);
        if (!exists) TRY(create(is_copy ? without_expiry(saved) : saved));
        if (!exists && is_copy) TRY(check_copy_keeps_messages());
        if (comes_back) TRY(fetch_bindings(job_, id->value, outcome_));
        if (job_.only_defines) return FetchOutcome();
        if (auto copied = copy_messages(home, id->value); !copied) {
            if (outcome_.count > 0 && !job_.is_loaded)
                copied.error().context +=
                    "\nThe queue has only a part of its messages. Purge it "
                    "before you repeat the command.";
            return std::unexpected(copied.error());
        }
        return std::move(outcome_);
    }

private:
    // Returns whether the queue exists.
    Result<bool> check_target() {
        const resp::Value info = TRY(job_.link.ask(api::QueueInfo{job_.as}));
        if (errors::is(info, errors::NotFound)) return false;
        if (info.is_error()) return refusal(info);
        const auto row = kv::from_reply<api::QueueRow>(info);
        if (row.ready + row.delayed + row.unacked > 0)
            return fail(Errc::Conflict, "the queue " + shown(job_.as) +
                                            " holds messages. Restore beside it with --as "
                                            "NEW_NAME, or purge it first");
        return true;
    }

    // Only the cluster can tell which policy matches, so this deletes the new queue again.
    Result<> check_copy_keeps_messages() {
        const auto copy =
            kv::from_reply<api::QueueDetails>(TRY(job_.link.demand(api::QueueInfo{job_.as})));
        const json::Value policy = json::parse_or_null(copy.effective_policy.view());
        if (!policy.has("message-ttl") && !policy.has("expires")) return {};
        TRY(job_.link.demand(api::QueueDelete{job_.as}));
        return fail(
            Errc::Conflict,
            "nothing was changed: a policy would make the messages of " + shown(job_.as) +
                " expire. Choose a name that it does not match, or override it for this name");
    }

    // A policy also governs other queues, so only the operator can decide to set it again.
    Result<> check_policies(const queue::Definition& saved) {
        const queue::Applied& applied = saved.governed.value().applied;
        for (const bool is_operator : {false, true}) {
            const Bytes& local = is_operator ? applied.operator_policy : applied.policy;
            if (local.empty()) continue;
            const Bytes name = queue::Name::of(saved.name).beside(local.view());
            const api::PolicyList list{.prefix = name, .count = 1, .is_operator = is_operator};
            const auto rows = kv::rows_from_reply<api::PolicyRow>(TRY(job_.link.ask(list)));
            if (rows.empty() || rows.front().name != name)
                TRY(job_.do_without("the effect of the policy " + shown(name.view()) +
                                        ", which the cluster lacks. Set that policy first",
                                    outcome_));
        }
        return {};
    }

    // A dead letter without a route is dropped, so a route that the backup has must exist here too.
    Result<> check_dead_letters(const Records& owner, const queue::Definition& saved, uint64_t id) {
        using enum queue::DeadLetters;
        const queue::Settings& to = saved.governed ? saved.governed->settings : saved.settings;
        const bool is_direct = to.dead_exchange.empty();
        if (to.dead_letters != ToKey && (to.dead_letters != ToExchange || is_direct)) return {};
        const Bytes name =
            queue::Name::of(saved.name).beside((is_direct ? to.dead_key : to.dead_exchange).view());
        const auto target = TRY(owner.get_as<queue::Number>(
            key_of(is_direct ? Kind::QueueName : Kind::ExchangeName, name)));
        if (!target || target->value == id) return {};
        bool had_route = is_direct;
        const auto note = [&](std::string_view, const queue::Binding& one) {
            had_route |= one.destination != id;
            return Result<>();
        };
        if (!is_direct)
            TRY(owner.for_each<queue::Binding>(key_of(Kind::Binding, target->value), note));
        if (!had_route) return {};
        const resp::Value now = is_direct ? TRY(job_.link.ask(api::QueueInfo{name}))
                                          : TRY(job_.link.ask(api::ExchangeBindings{name}));
        if (now.is_error() && !errors::is(now, errors::NotFound)) return refusal(now);
        if (!now.items.empty()) return {};
        return job_.do_without(
            "the route for its dead letters, which would be dropped. First restore " +
                std::string(is_direct ? "the queue " : "a queue that is bound to the exchange ") +
                shown(name.view()),
            outcome_);
    }

    Result<> create(const queue::Definition& saved) {
        Link::Command command = api::QueueCreate{job_.as};
        queue::Settings given;
        if (saved.origin == queue::Origin::Declared) {
            const api::QueueCreate declare{
                .queue = job_.as,
                .arguments = amqp::to_json(amqp::read_table(saved.arguments)),
                .is_transient = !(saved.flags & queue::flag::kDurable),
                .auto_delete = (saved.flags & queue::flag::kAutoDelete) != 0};
            TRY(job_.link.demand(declare));
            given = queue::settings_of(saved.arguments).value_or(given);
        }
        const auto options =
            options_for(saved.settings, given, queue::Name::of(Bytes::copy(job_.as)));
        command.insert(command.end(), options.begin(), options.end());
        TRY(job_.link.demand(std::move(command)));
        return {};
    }

    // Only the keys stay in memory, because the messages may be large.
    Result<> copy_taken_messages(const Records& home, uint64_t id) {
        std::multimap<uint64_t, std::string> keys;  // by position
        const auto note = [&](std::string_view key, const auto& taken) {
            if (taken.message.queue == id && taken.message.id != 0)
                keys.emplace(taken.message.position, key);
            return Result<>();
        };
        TRY(home.for_each<queue::Leased>(key_of(Kind::Leased), note));
        TRY(home.for_each<queue::Claim>(key_of(Kind::Claim), note));
        for (const auto& [position, key] : keys) {
            queue::Message message = key.starts_with(static_cast<char>(Kind::Leased))
                                         ? TRY(home.need<queue::Leased>(key)).message
                                         : TRY(home.need<queue::Claim>(key)).message;
            TRY(add(home, std::move(message), 0));
        }
        return {};
    }

    Result<> copy_messages(const Records& home, uint64_t id) {
        const auto state = TRY(home.get_as<queue::State>(key_of(Kind::State, id)));
        if (!state) return {};  // its definition was still on the way to its group
        total_ = state->ready + state->delayed + state->unacked;
        TRY(copy_taken_messages(home, id));
        const auto copy = [&](std::string_view key, queue::StoredMessage waiting) {
            const bool is_delayed =
                queue::number_at<uint16_t>(key, kRankAt) == queue::kDelayedRank &&
                !waiting.dead_for;
            const int64_t delay_ms = is_delayed ? waiting.message.timer_ms - job_.link.now_ms() : 0;
            return add(home, std::move(waiting.message), delay_ms);
        };
        TRY(home.for_each<queue::StoredMessage>(key_of(Kind::MessageStore, id, state->generation),
                                                copy));
        return send();
    }

    Result<> add(const Records& home, queue::Message message, int64_t delay_ms) {
        if (message.apart)
            message.content = TRY(home.need<queue::Content>(key_of(Kind::Content, message.apart)));
        queue::Imported imported{message.exchange, message.routing_key,
                                 delivered_properties(message, queue::kPropertiesBytesMax),
                                 message.content.body, message.deaths};
        const bool is_dead = !message.deaths.empty();
        if (const auto stored =
                is_dead ? amqp::Properties::read(message.content.properties) : std::nullopt)
            imported.expiration = (*stored)[amqp::Property::Expiration];
        const bool has_origin = is_dead && message.deaths[0].queue.view() !=
                                               queue::Name::of(Bytes::copy(job_.name)).local;
        if (delay_ms > 0 && !job_.is_loaded && !has_origin)
            return put_delayed(imported, message.priority, delay_ms);
        if (delay_ms > 0) TRY(send());
        const size_t bytes = kBytesBesideMessage + imported.bytes();
        const size_t most = std::min(kMessageBytesAtOnce, job_.link.cluster().value_bytes_max);
        if (batch_count_ == kMessagesAtOnce || batch_bytes_ + bytes > most) TRY(send());
        batch_.insert(batch_.end(),
                      {"MESSAGE", members::encode(imported).str(), imported.body.str()});
        ++batch_count_;
        batch_bytes_ += bytes;
        outcome_.bytes += imported.body.size();
        return delay_ms > 0 ? send(delay_ms) : Result<>();
    }

    // Only an administrator can import with a delay, and QUEUE.PUT cannot give it a routing key
    // or an origin.
    Result<> put_delayed(const queue::Imported& message, uint8_t priority, int64_t delay_ms) {
        const auto properties = amqp::Properties::read(message.properties);
        if (!properties) return fail(Errc::Corrupt, "a message of the backup is malformed");
        const api::QueuePut command{.queue = job_.as,
                                    .body = message.body,
                                    .delay = delay_ms,
                                    .priority = priority,
                                    .properties = properties->to_json()};
        TRY(job_.link.demand_once(command));
        outcome_.bytes += message.body.size();
        note_stored(1);
        return {};
    }

    Result<> send(int64_t delay_ms = 0) {
        if (batch_count_ == 0) return {};
        Link::Command command = api::QueueImport{job_.as, batch_count_};
        std::ranges::move(std::exchange(batch_, {}), std::back_inserter(command));
        if (job_.is_loaded || delay_ms > 0)
            command.insert(command.end(), {"RESTORE", std::to_string(delay_ms)});
        const resp::Value reply = TRY(job_.link.demand_once(std::move(command)));
        if (std::cmp_not_equal(kv::from_reply<api::QueueImported>(reply).stored, batch_count_))
            return fail(Errc::Conflict,
                        "the messages exceed the limits of the queue " + shown(job_.as) +
                            ". Create an empty queue with higher limits, and name it with --as");
        batch_bytes_ = 0;
        note_stored(std::exchange(batch_count_, 0));
        return {};
    }

    void note_stored(uint64_t messages) {
        outcome_.count += messages;
        if (progress_.is_due())
            progress_.draw(outcome_.count, total_, count_text(outcome_.count, "message"));
    }

    const Job& job_;
    Link::Command batch_;
    size_t batch_count_ = 0, batch_bytes_ = 0;
    uint64_t total_ = 0;
    Progress progress_{"restoring", 0};
    FetchOutcome outcome_;
};

}  // namespace

Result<FetchOutcome> fetch_queue(const Job& job) { return QueueFetch(job).run(); }

}  // namespace asterias::app::fetch
