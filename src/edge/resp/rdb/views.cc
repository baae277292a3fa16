#include "edge/resp/rdb/views.h"

#include <algorithm>

#include "wire/rdb/dump.h"
#include "wire/rdb/output.h"

namespace asterias::edge_resp {
namespace {

constexpr int kFreezeAttemptsMost = 8;
constexpr Duration kBetweenViewRenewals = seconds(3);
constexpr std::string_view kGroupsChange =
    "TRYAGAIN nothing was sent: keyspaces or partitions are changing. Run the command again when "
    "asterias keyspace list shows no change";
constexpr std::string_view kNoCommonMoment =
    "TRYAGAIN nothing was sent: the keyspaces could not be frozen at one moment, because a leader "
    "has changed, is slow (backup-hold-max), or is held by a backup. Run the command again";
constexpr std::string_view kHalfRestored =
    "ERR nothing was sent: the restore of a keyspace is not finished; see asterias keyspace list";

// The items of the reply to kv::ViewStep::Open, and the number of those to kv::ViewStep::Read.
constexpr size_t kViewIndex = 0, kViewRestoring = 2, kViewHasMoved = 3, kViewItems = 4;

// Each value may have reply-bytes-max.
constexpr size_t kRingKeysAtOnce = 8;
constexpr int64_t kRingKeysListed = 1000;

}  // namespace

template <typename Step>
kv::Command GroupViews::command_for(size_t group, Step step, Bytes value) const {
    return {.op = kv::Op::Backup,
            .keyspace = listed_.groups[group].id,
            .number = static_cast<int64_t>(step),
            .number2 = number_,
            .values = {std::move(value)},
            .generation = listed_.generation};
}

void GroupViews::ask_all(std::vector<kv::Command> commands, AllAnswered answered) {
    struct Round {
        std::vector<execute::Outcome> outcomes;
        size_t left;
        AllAnswered answered;
    };
    const auto round = std::make_shared<Round>(std::vector<execute::Outcome>(commands.size()),
                                               commands.size(), std::move(answered));
    for (size_t i = 0; i < commands.size(); ++i)
        gateway_.strategy.execute(
            {std::move(commands[i]), {}, gateway_.options.command_timeout, stream_},
            [self = anchor_.weak(), round, i](execute::Outcome outcome) {
                round->outcomes[i] = std::move(outcome);
                if (--round->left == 0 && self.get() && !self.get()->is_closed_)
                    round->answered(std::move(round->outcomes));
            });
}

// A lost command does no harm: a reader notices a lost view, and a forgotten view expires.
template <typename Step>
void GroupViews::tell_all(Step step) {
    for (size_t group = 0; number_ != 0 && group < listed_.groups.size(); ++group)
        gateway_.strategy.execute(
            {command_for(group, step), {}, gateway_.options.command_timeout, stream_},
            [](const execute::Outcome&) {});
}

template <typename Step>
void GroupViews::take_step(Step step, std::function<void()> next, const Bytes& value) {
    std::vector<kv::Command> commands;
    commands.reserve(listed_.groups.size());
    for (size_t group = 0; group < listed_.groups.size(); ++group)
        commands.push_back(command_for(group, step, value));
    ask_all(std::move(commands),
            [this, next = std::move(next)](std::vector<execute::Outcome> outcomes) {
                for (size_t group = 0; group < outcomes.size(); ++group) {
                    kv::Reply& reply = outcomes[group].reply;
                    if (reply.kind == kv::Reply::Kind::Error)
                        return give_up_attempt(std::move(reply));
                    if (reply.items.size() < kViewItems) continue;
                    if (!reply.items[kViewRestoring].text.empty())
                        return give_up_attempt(kv::Reply::error(kHalfRestored));
                    if (listed_.groups[group].has_slots && reply.items[kViewHasMoved].integer != 0)
                        return give_up_attempt(kv::Reply::error(kGroupsChange));
                    states_[group] = std::move(reply);
                }
                next();
            });
}

void GroupViews::draw_number() {
    tell_all(kv::ViewStep::Close);
    number_ = static_cast<int64_t>(gateway_.shard.entropy().next() >> 1 | 1);
}

void GroupViews::open(Answered opened) {
    opened_ = std::move(opened);
    timer_.start(Duration::zero(), [this] { attempt(); });
}

// The first views show that all groups answer, so that no writer waits for a group that is down.
void GroupViews::attempt() {
    ++attempts_;
    listed_ = gateway_.about.key_groups();
    if (listed_.level < kv::Level::Packs) return opened_(kv::Reply::error(kv::kNotReleased));
    if (listed_.is_changing) return give_up_attempt(kv::Reply::error(kGroupsChange));
    states_.assign(listed_.groups.size(), {});
    draw_number();
    take_step(kv::ViewStep::Open,
              [this] { listed_.groups.size() == 1 ? confirm_groups() : freeze_together(); });
}

void GroupViews::freeze_together() {
    draw_number();
    const Bytes lease = Bytes::copy(std::to_string(hold_ / milliseconds(1)));
    hold_ = std::min<Duration>(2 * hold_, milliseconds(kv::kHoldMillisMax));
    const auto release = [this] { take_step(kv::CutStep::Release, [this] { confirm_groups(); }); };
    const auto freeze = [this, release] { take_step(kv::CutStep::Freeze, release); };
    take_step(kv::CutStep::Hold, freeze, lease);
}

// A read of all keys is answered only with a catalogue that knows where the keys of `default` are.
void GroupViews::confirm_groups() {
    std::vector<kv::Command> count{{.op = kv::Op::Count}};
    ask_all(std::move(count), [this](std::vector<execute::Outcome> outcomes) {
        execute::Outcome& counted = outcomes.front();
        if (counted.reply.kind == kv::Reply::Kind::Error)
            return give_up_attempt(std::move(counted.reply));
        if ((counted.listing && counted.listing->generation > listed_.generation) ||
            gateway_.about.key_groups().generation != listed_.generation)
            return give_up_attempt(kv::Reply::error(kGroupsChange));
        renew_later();
        opened_(kv::Reply::ok());
    });
}

// A random pause keeps two transfers from holding each other's groups again.
void GroupViews::give_up_attempt(kv::Reply why) {
    constexpr uint64_t kPauseMostMs = 250;
    tell_all(kv::ViewStep::Close);
    number_ = 0;
    if (why.text.view() == kv::kNoView) why = kv::Reply::error(kNoCommonMoment);
    if (why.text.view() == kv::kNoKeyspace || execute::says_moved(why))
        why = kv::Reply::error(kGroupsChange);
    const bool may_pass = why.text.view() == kNoCommonMoment || why.text.view() == kGroupsChange;
    if (!may_pass || attempts_ == kFreezeAttemptsMost) return opened_(std::move(why));
    const uint64_t pause_ms = gateway_.shard.entropy().next() % kPauseMostMs;
    timer_.start(milliseconds(pause_ms), [this] { attempt(); });
}

void GroupViews::renew_later() {
    timer_.start(kBetweenViewRenewals, [this] {
        tell_all(kv::ViewStep::Keep);
        renew_later();
    });
}

void GroupViews::read(size_t group, kv::RdbStep step, Bytes cursor, Answered answered) {
    ask_all({command_for(group, step, std::move(cursor))},
            [this, group, answered = std::move(answered)](std::vector<execute::Outcome> outcomes) {
                kv::Reply& reply = outcomes.front().reply;
                // A delayed duplicate may have opened a view with this number at a newer leader.
                const auto& opened = states_[group].items;
                const bool is_own = reply.items.size() >= kViewItems && !opened.empty() &&
                                    reply.items[kViewItems - 1] == opened[kViewIndex];
                const bool is_error = reply.kind == kv::Reply::Kind::Error;
                answered(is_own || is_error ? std::move(reply) : kv::Reply::error(kv::kNoView));
            });
}

void GroupViews::close() {
    is_closed_ = true;
    timer_.cancel();
    tell_all(kv::ViewStep::Close);
    number_ = 0;
}

void RingKeys::read(GroupViews::Answered answered) {
    if (!is_counted_) return count(std::move(answered));
    if (keys_.empty()) return list(std::move(answered));
    const int64_t dump = resp::command_spec(resp::CommandId::Dump).call;
    std::vector<kv::Command> commands;
    for (size_t i = 0; i < std::min(keys_.size(), kRingKeysAtOnce); ++i) {
        commands.push_back(
            {.op = kv::Op::Call, .database = database_, .number = dump, .keys = {keys_[i]}});
        commands.push_back({.op = kv::Op::Ttl,
                            .flags = kv::flag::kAbsolute,
                            .database = database_,
                            .keys = {keys_[i]}});
    }
    views_.ask_all(std::move(commands), [this, answered = std::move(answered)](
                                            const std::vector<execute::Outcome>& outcomes) {
        answered(take_values(outcomes));
    });
}

// Keys may lie beyond the setting `databases`. Each database has three items, its number first.
void RingKeys::count(GroupViews::Answered answered) {
    views_.ask_all({{.op = kv::Op::Count, .keyspace = keyspace_, .number = 1}},
                   [this, answered = std::move(answered)](std::vector<execute::Outcome> outcomes) {
                       kv::Reply& figures = outcomes.front().reply;
                       if (figures.kind == kv::Reply::Kind::Error)
                           return answered(std::move(figures));
                       for (size_t i = 0; i < figures.items.size(); i += 3)
                           databases_ = std::max(databases_, figures.items[i].integer + 1);
                       is_counted_ = true;
                       answered(kv::Reply::bulk({}));
                   });
}

void RingKeys::list(GroupViews::Answered answered) {
    if (!from_) {
        ++database_;
        from_.emplace();
    }
    kv::Command scan{.op = kv::Op::Scan,
                     .database = database_,
                     .keyspace = keyspace_,
                     .number = kRingKeysListed,
                     .values = {Bytes::literal("*"), *from_}};
    views_.ask_all({std::move(scan)},
                   [this, answered = std::move(answered)](std::vector<execute::Outcome> outcomes) {
                       kv::Reply& page = outcomes.front().reply;
                       if (page.kind == kv::Reply::Kind::Error) return answered(std::move(page));
                       const kv::Reply& next = page.items[0];
                       from_ = next.kind == kv::Reply::Kind::Bulk ? std::optional(next.text)
                                                                  : std::nullopt;
                       for (const kv::Reply& key : page.items[1].items)
                           keys_.push_back(key.text);
                       answered(kv::Reply::bulk({}));
                   });
}

// There are two outcomes for each key: its value and its deadline.
kv::Reply RingKeys::take_values(const std::vector<execute::Outcome>& outcomes) {
    constexpr int64_t kKeyIsGone = -2;
    for (const execute::Outcome& outcome : outcomes)
        if (outcome.reply.kind == kv::Reply::Kind::Error) return outcome.reply;
    wire::Writer out;
    rdb::write_database(out, database_);
    for (size_t i = 0; i < outcomes.size(); i += 2, keys_.pop_front()) {
        const kv::Reply& value = outcomes[i].reply;
        const int64_t deadline_ms = outcomes[i + 1].reply.integer;
        if (value.kind != kv::Reply::Kind::Bulk || deadline_ms == kKeyIsGone) continue;
        const auto dump = rdb::Dump::open(value.text.view());
        if (!dump)
            return kv::Reply::error("ERR a node has sent a value that this node cannot read");
        rdb::write_key(out, keys_.front().view(), dump->encoding,
                       std::max<int64_t>(deadline_ms, 0));
        out.raw(dump->value);
    }
    return kv::Reply::bulk(out.take());
}

}  // namespace asterias::edge_resp
