#include "tool/follow/lane.h"

#include <algorithm>

#include "client/console/text.h"
#include "facet/keys/operations.h"
#include "wire/errors/kinds.h"

namespace asterias::app::follow {
namespace {

constexpr size_t kFieldsInOneCommand = 200, kFieldsInOneTransaction = 4000;

bool may_raise_doubt(const Step& step) { return step.probe || step.words.empty(); }

std::string field_of(const Step& step, size_t key) {
    return std::to_string(step.at.offset) + "." + std::to_string(step.at.part) + "." +
           std::to_string(key);
}

using Commands = std::vector<Link::Command>;

// An importer that was killed may still have a transaction in flight.
constexpr int kTakeOverAttempts = 5;

// Whether the command was too large or its key has expired here, so that copying the key helps.
bool is_cured_by_a_copy(std::string_view error) {
    return errors::is(error, errors::WorkTooLarge, errors::ReplyTooLarge, errors::OtherKeyspace,
                      errors::MissingOperand);
}

// Returns the split point nearest the middle that is outside a Redis transaction, else the middle.
size_t cut_of(std::span<const Step> steps) {
    const size_t middle = steps.size() / 2;
    for (size_t distance = 0; middle + distance < steps.size(); ++distance) {
        if (!steps[middle + distance].is_joined) return middle + distance;
        if (distance < middle && !steps[middle - distance].is_joined) return middle - distance;
    }
    return middle;
}

std::unexpected<Error> outdated(const std::string& key) {
    return fail(Errc::Conflict, "the key " + key +
                                    " was changed: another import has taken over, the key was "
                                    "evicted, or a client has deleted the key or its keyspace");
}

}  // namespace

void Doubts::note(const Step& step, std::vector<Link::Command>& commands) const {
    for (size_t i = 0; may_raise_doubt(step) && i < step.written.size(); ++i) {
        const auto& [database, key] = step.written[i];
        commands.push_back(
            {"HSET", hash_, field_of(step, i), std::to_string(database) + " " + key});
    }
}

size_t Doubts::tidied_at_once() const {
    return std::min(needless_.size(), kFieldsInOneTransaction);
}

void Doubts::tidy(std::vector<Link::Command>& commands) const {
    for (size_t i = 0; i < tidied_at_once(); ++i) {
        if (i % kFieldsInOneCommand == 0) commands.push_back({"HDEL", hash_});
        commands.back().push_back(needless_[i]);
    }
}

void Doubts::tidied() {
    needless_.erase(needless_.begin(),
                    needless_.begin() + static_cast<ptrdiff_t>(tidied_at_once()));
}

void Doubts::judge(const Step& step, bool probe_passed) {
    if (!may_raise_doubt(step)) return;
    const bool is_sound = step.probe && probe_passed && !has_any_of(step.read);
    for (size_t i = 0; i < step.written.size(); ++i)
        if (is_sound)
            needless_.push_back(field_of(step, i));
        else
            open_[step.written[i]].push_back(field_of(step, i));
}

void Doubts::restore(std::string field, std::string_view value) {
    const size_t blank = value.find(' ');
    const auto database = psync::parse_count(value.substr(0, blank));
    if (database && blank != value.npos)
        open_[{*database, std::string(value.substr(blank + 1))}].push_back(std::move(field));
    else
        needless_.push_back(std::move(field));
}

void Doubts::resolve(const KeyName& name) {
    if (auto node = open_.extract(name))
        std::ranges::move(node.mapped(), std::back_inserter(needless_));
}

bool Doubts::has_any_of(const std::vector<KeyName>& names) const {
    return std::ranges::any_of(names, [this](const KeyName& name) { return open_.contains(name); });
}

std::unexpected<Error> stopped_at(const Link::Cluster& cluster, const std::string& name,
                                  std::string_view key, const std::string& reason) {
    return fail(Errc::Conflict,
                "stopped at the command " + cut(shown(name), 100) +
                    (key.empty() ? "" : " on the key " + cut(shown(key), 200)) + ": " +
                    shown(reason) +
                    "\n"
                    "A restart tries this command again. To copy all keys of Redis again "
                    "instead, delete the key " +
                    std::string(kMarkKey) + " in the database " +
                    std::to_string(cluster.databases - 1) + ", and restart with --replace.");
}

Lane::Lane(Link& link, const Caller& caller, std::string key, uint64_t run)
    : link_(link), caller_(caller), key_(std::move(key)), run_(run), doubts_(key_ + "-doubts") {}

bool Lane::owns(const KeyName& name) const {
    return name.database == home() && (name.key == key_ || name.key == doubts_.hash());
}

Result<std::string> Lane::read_mark() {
    link_.select(home());
    const auto reply = TRY(link_.demand({"GET", key_}));
    return reply.text.str();
}

Result<> Lane::read_doubts() {
    std::string cursor = "0";
    do {
        const auto page = TRY(link_.demand({"HSCAN", doubts_.hash(), cursor, "COUNT", "200"}));
        if (page.items.size() != 2) return refusal(page);
        cursor = page.items[0].text.str();
        const auto& notes = page.items[1].items;
        for (size_t i = 0; i + 1 < notes.size(); i += 2)
            doubts_.restore(notes[i].text.str(), notes[i + 1].text.view());
    } while (cursor != "0");
    return {};
}

Result<bool> Lane::take_over() {
    for (int attempt = 0; attempt < kTakeOverAttempts; ++attempt) {
        stored_ = TRY(read_mark());
        const auto found = Mark::parse(stored_);
        if (!found) return false;
        const TransactOutcome outcome = TRY(transact({}, *found));
        if (outcome.is_outdated) continue;
        if (!outcome.error.empty())
            return fail(Errc::Conflict, "the cluster refused: " + outcome.error);
        TRY(read_doubts());
        return true;
    }
    return fail(Errc::Conflict, "another import is writing to this cluster; stop it first");
}

Result<> Lane::start_anew(Mark mark) {
    const Step forget[] = {{.database = home(), .words = {"DEL", doubts_.hash()}}};
    doubts_ = Doubts(doubts_.hash());
    const TransactOutcome outcome = TRY(transact(forget, std::move(mark)));
    if (outcome.is_outdated) return outdated(key_);
    if (outcome.error.empty()) return {};
    return fail(Errc::Conflict, "the cluster refused: " + outcome.error);
}

// The progress mark is written last, so that it survives a FLUSHALL among the steps. The connection
// stays in the same database, whether or not the transaction ran.
Result<Lane::TransactOutcome> Lane::transact(std::span<const Step> steps, Mark next) {
    Commands commands = {{"MULTI"}, {"ASTERIAS.EXPECT", key_, stored_}};
    uint64_t selected = home();
    const auto select = [&](uint64_t database) {
        if (std::exchange(selected, database) != database)
            commands.push_back({"SELECT", std::to_string(database)});
    };
    std::vector<size_t> probe_replies;
    probe_replies.reserve(steps.size());
    for (const Step& step : steps) {
        next.done = std::max(next.done, step.at);
        if (!step.words.empty()) select(step.database);
        probe_replies.push_back(commands.size() - 1);
        if (step.probe) commands.push_back(step.probe->words);
        if (!step.words.empty()) commands.push_back(step.words);
    }
    select(home());
    for (const Step& step : steps)
        doubts_.note(step, commands);
    doubts_.tidy(commands);
    next.run = run_;
    next.serial = ++serial_;
    std::string text = next.text();
    commands.push_back({"SET", key_, text});
    commands.push_back({"EXEC"});
    link_.select(home());
    const size_t width = commands.size();
    const auto replies = TRY(link_.ask_all(std::move(commands), width));
    const resp::Value& reply = replies[0];
    if (reply.is_error()) {
        if (reply.text.view() != kv::kUnexpected) return TransactOutcome{.error = reply.text.str()};
        // An earlier attempt whose reply was lost may have written this same progress mark.
        if (TRY(read_mark()) != text) return TransactOutcome{.is_outdated = true};
    } else if (reply.items.size() != width - 2) {
        return refusal(reply);
    }
    for (const resp::Value& item : reply.items)
        if (item.is_error()) return refusal(item);
    stored_ = std::move(text);
    mark_ = std::move(next);
    doubts_.tidied();
    for (size_t i = 0; i < steps.size(); ++i)
        doubts_.judge(steps[i], steps[i].probe && !reply.is_error() &&
                                    reply.items[probe_replies[i]].integer >= steps[i].probe->least);
    return TransactOutcome();
}

Result<> Lane::commit(std::span<const Step> steps, const Bookmark& resume) {
    if (steps.size() > kFollowStepsMax) return commit_halves(steps, resume);
    Mark next = mark_;
    next.resume = resume;
    const TransactOutcome outcome = TRY(transact(steps, std::move(next)));
    if (outcome.is_outdated) return outdated(key_);
    if (outcome.error.empty()) return {};
    if (errors::is(outcome.error, errors::CrossKeyspace))
        return fail(
            Errc::Conflict,
            "a keyspace was created meanwhile. Repeat the command, which copies all keys of "
            "Redis again");
    if (steps.size() > 1) return commit_halves(steps, resume);
    if (steps.empty() || steps[0].words.empty())
        return fail(Errc::Conflict, "the cluster refused: " + outcome.error);
    return copy_instead(steps[0], resume, outcome.error);
}

Result<> Lane::commit_halves(std::span<const Step> steps, const Bookmark& resume) {
    const size_t cut = cut_of(steps);
    if (steps[cut].is_joined && !std::exchange(has_told_of_halves_, true))
        caller_.tell(
            "a transaction of Redis is applied in parts, since the cluster refuses it whole");
    const Bookmark unchanged = mark_.resume;
    TRY(commit(steps.first(cut), unchanged));
    return commit(steps.subspan(cut), resume);
}

// If a key is already marked for copying, its wrong value may be the cause of any error.
Result<> Lane::copy_instead(const Step& step, const Bookmark& resume, const std::string& error) {
    const bool is_curable = is_cured_by_a_copy(error) || doubts_.has_any_of(step.read) ||
                            doubts_.has_any_of(step.written);
    const std::string key = step.written.empty() ? "" : step.written[0].key;
    if (step.at == Position())
        return fail(Errc::Conflict, "the cluster refused " + step.words[0] + " " +
                                        cut(shown(key), 200) + ": " + error);
    if (!is_curable || step.written.empty())
        return stopped_at(link_.cluster(), step.words[0], key, error);
    const Step doubt[] = {{.at = step.at, .lane = step.lane, .written = step.written}};
    return commit(doubt, resume);
}

}  // namespace asterias::app::follow
