#include "sim/world/modes/key_story.h"

#include <algorithm>
#include <utility>

namespace asterias::sim {
namespace {

using StoryStep = KeyStory::Step;
using StoryVerb = KeyStory::Verb;

constexpr int64_t kSlackMs = 3;  // for rounding

bool is_near(int64_t deadline_ms) { return deadline_ms && deadline_ms < KeyStory::kFarMs; }

bool may_set_deadline(const StoryStep& step) {
    return step.verb == StoryVerb::Expire && step.writes() && step.answer != "0";
}

bool may_remove(const StoryStep& step, size_t element) {
    return step.writes() && (step.verb == StoryVerb::Delete ||
                             (step.verb == StoryVerb::Remove && step.element == element));
}

std::string text_of(const std::vector<StoryStep>& steps) {
    constexpr const char* kVerbs[] = {"add",    "remove",  "delete", "set",  "set keepttl",
                                      "expire", "persist", "has",    "list", "deadline"};
    constexpr const char* kTypes[] = {"counter", "hash", "set"};
    std::string text;
    for (const StoryStep& step : steps) {
        const auto time = [&steps](int64_t at_ms) {
            return at_ms == KeyStory::kNeverMs ? "" : std::to_string(at_ms - steps[0].begun_ms);
        };
        text += "\n    " + time(step.begun_ms) + ".." + time(step.ended_ms) + " " +
                kVerbs[static_cast<size_t>(step.verb)] + " " +
                kTypes[static_cast<size_t>(step.type)] + " " +
                (step.deadline_ms ? time(step.deadline_ms) : std::to_string(step.element)) + ": " +
                step.answer.value_or(step.is_refused ? "refused" : "unknown") +
                (step.is_sure ? ", sure" : "");
    }
    return text;
}

}  // namespace

// ------------------------------------------------------------------------------- the model

bool KeyStory::Model::expire(int64_t now_ms) {
    if (!deadline_ms || deadline_ms > now_ms) return false;
    *this = {};
    return true;
}

std::string KeyStory::Model::run(const Step& step) {
    const bool existed = type.has_value();
    switch (step.verb) {
        case Verb::Delete:
            *this = {};
            return std::to_string(existed);
        case Verb::Reset:
            deadline_ms = 0;
            [[fallthrough]];
        case Verb::ResetKeepingDeadline:
            *this = {Type::Counter, {}, 0, deadline_ms};
            return "OK";
        case Verb::Expire:
            if (existed) deadline_ms = step.deadline_ms;
            return std::to_string(existed);
        case Verb::Persist:
            return std::to_string(std::exchange(deadline_ms, 0) != 0);
        case Verb::Deadline:
            return std::to_string(!existed ? -2 : deadline_ms ? deadline_ms : -1);
        default:
            return existed && type != step.type ? "WRONGTYPE" : run_on_type(step);
    }
}

std::string KeyStory::Model::run_on_type(const Step& step) {
    if (step.verb == Verb::Add) type = step.type;
    if (step.type == Type::Counter)
        return type ? std::to_string(count += step.verb == Verb::Add) : "nil";
    if (step.verb == Verb::Add) return std::to_string(elements.insert(step.element).second);
    if (step.verb == Verb::Has) return std::to_string(elements.contains(step.element));
    if (step.verb == Verb::Remove) {
        const size_t removed = elements.erase(step.element);
        if (elements.empty()) *this = {};
        return std::to_string(removed);
    }
    std::string list;
    for (const size_t element : elements)
        list += std::to_string(element) + " ";
    return list;
}

// ------------------------------------------------------------------------------- drawing

size_t KeyStory::draw(Prng& prng, int64_t now_ms) {
    constexpr Verb kUsual[] = {Verb::Add,    Verb::Add,    Verb::Add,    Verb::Remove,
                               Verb::Remove, Verb::Remove, Verb::Expire, Verb::Expire,
                               Verb::Expire, Verb::Has,    Verb::List,   Verb::Deadline};
    guess_.expire(now_ms);
    Step step{.verb = kUsual[prng.below(std::size(kUsual))],
              .type = guess_.type.value_or(manner_.type),
              .element = steps.size(),
              .begun_ms = now_ms};
    if (!guess_.type && prng.chance(0.7)) step.verb = Verb::Add;
    if (manner_.deletes && prng.chance(0.12))
        step.verb = prng.chance(0.6) ? Verb::Delete : Verb::Persist;
    if (manner_.changes_type && prng.chance(guess_.type ? 0.15 : 0.7))
        step.type = static_cast<Type>(prng.below(3));
    if (manner_.changes_type && prng.chance(0.06))
        step.verb = prng.chance(0.5) ? Verb::Reset : Verb::ResetKeepingDeadline;
    if (step.verb == Verb::Remove || step.verb == Verb::Has) {
        if (step.type == Type::Counter) step.verb = Verb::List;
        const std::vector<size_t> present(guess_.elements.begin(), guess_.elements.end());
        step.element = present.empty() || prng.chance(0.1) ? prng.below(steps.size() + 1)
                                                           : present[prng.below(present.size())];
    }
    if (step.verb == Verb::Expire)
        step.deadline_ms = manner_.has_near_deadlines && prng.chance(0.6)
                               ? now_ms + static_cast<int64_t>(prng.between(200, 2500))
                               : kFarMs + static_cast<int64_t>(steps.size());
    if (manner_.is_session) {
        const size_t at = steps.size();
        step = {.verb = at == 1 || at == 2 ? Verb::Expire : Verb::Add,
                .type = manner_.type,
                .element = at,
                .deadline_ms = at == 1   ? now_ms + 1500
                               : at == 2 ? kFarMs
                                         : 0,
                .begun_ms = now_ms};
    }
    guess_.run(step);
    steps.push_back(step);
    return steps.size() - 1;
}

std::vector<KeyStory::Step> KeyStory::last_reads() const {
    const Type type = guess_.type.value_or(manner_.type);
    return {{.verb = Verb::List, .type = type}, {.verb = Verb::Deadline, .type = type}};
}

// ------------------------------------------------------------------------------- judging

KeyStory::Verdict KeyStory::replay(const std::vector<Step>& all, bool are_clocks_right) const {
    Verdict verdict;
    Model model;
    for (size_t at = 0; at < all.size(); ++at) {
        const Step& step = all[at];
        const auto may_meet = [&](int64_t deadline_ms) {
            return is_near(deadline_ms) &&
                   (!are_clocks_right || deadline_ms - kSlackMs <= step.ended_ms);
        };
        const auto overlaps = [&step](const Step& other) {
            return &other != &step && other.writes() && other.begun_ms <= step.ended_ms &&
                   step.begun_ms <= other.ended_ms;
        };
        verdict.expired += are_clocks_right && model.expire(step.begun_ms - kSlackMs);
        if (!step.is_sure || may_meet(model.deadline_ms) || may_meet(step.deadline_ms) ||
            std::ranges::any_of(all, overlaps)) {
            if (step.writes()) break;
            continue;
        }
        ++verdict.exact;
        const std::string right = model.run(step);
        if (step.answer == right) continue;
        verdict.breach = "step " + std::to_string(at) + " has the answer '" +
                         step.answer.value_or("") + "' instead of '" + right + "'";
        break;
    }
    return verdict;
}

bool KeyStory::is_replaced(const Step& expire, int64_t before_ms) const {
    return expire.is_sure && std::ranges::any_of(steps, [&](const Step& later) {
               const bool replaces = later.verb == Verb::Expire || later.verb == Verb::Persist ||
                                     later.verb == Verb::Delete;
               return replaces && later.is_sure && later.answer == "1" &&
                      expire.ended_ms < later.begun_ms && later.ended_ms < before_ms;
           });
}

bool KeyStory::may_have_lost(const Step& added, bool are_clocks_right) const {
    return std::ranges::any_of(steps, [&](const Step& step) {
        if (may_remove(step, added.element)) return step.ended_ms >= added.begun_ms;
        if (!may_set_deadline(step) || !is_near(step.deadline_ms)) return false;
        if (!are_clocks_right) return true;
        if (added.begun_ms - kSlackMs > std::max(step.deadline_ms, step.ended_ms)) return false;
        const int64_t due_ms = step.deadline_ms - kSlackMs;
        return !is_replaced(step, due_ms) || std::ranges::any_of(steps, [due_ms](const Step& late) {
            return late.ended_ms >= due_ms && !late.has_majority;
        });
    });
}

bool KeyStory::has_surely_expired(const Step& added, int64_t now_ms) const {
    return added.is_sure && std::ranges::any_of(steps, [&](const Step& expire) {
               const int64_t passed_ms = expire.deadline_ms + kSlackMs;
               const auto may_interfere = [&](const Step& other) {
                   if (&other == &expire || other.ended_ms < expire.begun_ms) return false;
                   // A write that overlaps it may have read the key before the element came.
                   const bool is_harmless = other.verb == Verb::Add
                                                ? other.begun_ms > added.ended_ms
                                                : other.is_sure && other.begun_ms > passed_ms;
                   return !other.has_majority || (other.writes() && !is_harmless);
               };
               return may_set_deadline(expire) && expire.is_sure && passed_ms < now_ms &&
                      added.ended_ms < expire.begun_ms &&
                      std::ranges::none_of(steps, may_interfere);
           });
}

bool KeyStory::must_have_deadline() const {
    for (const Step& added : steps)
        for (const Step& expire : steps) {
            const auto may_end_it = [&](const Step& other) {
                if (may_set_deadline(other) && is_near(other.deadline_ms)) return true;
                if (!other.writes() || other.ended_ms < added.begun_ms) return false;
                return may_remove(other, added.element) || other.verb == Verb::Persist ||
                       (other.verb == Verb::Remove && !other.has_majority) ||
                       (other.begun_ms <= added.ended_ms && other.ended_ms >= expire.begun_ms);
            };
            if (added.verb == Verb::Add && added.is_sure && expire.verb == Verb::Expire &&
                expire.answer == "1" && added.ended_ms < expire.begun_ms &&
                std::ranges::none_of(steps, may_end_it))
                return true;
        }
    return false;
}

KeyStory::Verdict KeyStory::judge(const std::vector<Step>& last, bool are_clocks_right) const {
    std::vector<Step> all = steps;
    all.insert(all.end(), last.begin(), last.end());
    Verdict verdict = replay(all, are_clocks_right);
    const auto breach = [&verdict](std::string text) {
        if (verdict.breach.empty()) verdict.breach = std::move(text);
    };
    if (!manner_.changes_type && manner_.type != Type::Counter) {
        const std::string list = " " + last[0].answer.value_or("");
        const std::string deadline = last[1].answer.value_or("");
        for (const Step& added : steps) {
            if (added.verb != Verb::Add || !added.answer) continue;
            const std::string element = std::to_string(added.element);
            const bool is_shown = list.contains(" " + element + " ");
            if (!is_shown && !may_have_lost(added, are_clocks_right))
                breach("the acknowledged element " + element + " is lost");
            if (is_shown && are_clocks_right && has_surely_expired(added, last[0].begun_ms))
                breach("the element " + element + " has outlived its deadline");
        }
        const auto may_show = [&](const Step& step) {
            return may_set_deadline(step) && std::to_string(step.deadline_ms) == deadline &&
                   !is_replaced(step, kNeverMs);
        };
        if (!deadline.starts_with('-') && std::ranges::none_of(steps, may_show))
            breach("its deadline was replaced, or never set");
        if (deadline == "-1" && must_have_deadline()) breach("its deadline is lost");
    }
    if (!verdict.breach.empty()) verdict.breach += text_of(all);
    return verdict;
}

}  // namespace asterias::sim
