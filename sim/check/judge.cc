#include "sim/check/judge.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <vector>

#include "sim/check/model.h"
#include "sim/check/search.h"

namespace asterias::sim {
namespace {

// When can each operation have taken effect? From the outside only between its invocation and its
// reply; what others saw, and the order promised to a connection, narrow that. Every rule only cuts
// away moments at which the operation cannot have taken effect in any legal execution, so narrowing
// never makes a legal history look illegal.

struct Window {
    Duration lo{0}, hi = kNever;
    bool certain = true;  // it took effect; else: inside the window, or never
};

bool raise(Duration& lo, Duration to) {
    if (lo >= to) return false;
    lo = to;
    return true;
}

bool lower(Duration& hi, Duration to) {
    if (hi <= to) return false;
    hi = to;
    return true;
}

// One per Model::ops(): from invocation to reply; without an answer, to the end of time.
std::vector<Window> windows_of(const Model& model) {
    std::vector<Window> windows;
    windows.reserve(model.ops().size());
    for (const ModelOp& op : model.ops())
        windows.push_back(
            {op.source->invoked, op.answered ? op.source->completed : kNever, op.answered});
    return windows;
}

// Who saw a value that one event alone can have given came after that event; so the event took
// place, before the reply to whoever saw it. True if something narrowed.
bool narrow_by_sight(const Model& model, std::vector<Window>& windows) {
    bool narrowed = false;
    const auto saw = [&](uint32_t reader, Slot slot) {
        const auto producer = model.producer(slot);
        if (!producer || *producer == reader) return;
        Window& source = windows[*producer];
        if (!source.certain) narrowed = source.certain = true;
        if (lower(source.hi, windows[reader].hi)) narrowed = true;
        if (raise(windows[reader].lo, source.lo)) narrowed = true;
    };
    for (uint32_t i = 0; i < windows.size(); ++i) {
        const ModelOp& op = model.ops()[i];
        for (const Slot slot : op.seen)
            saw(i, slot);
        if (op.before != kNoSlot) saw(i, op.before);
    }
    return narrowed;
}

// On a key that only rises, who answered a smaller number came first. True if something narrowed.
bool narrow_by_counting(const Model& model, std::vector<Window>& windows) {
    // By key, then by number; an INCR that made a number comes before those who read it.
    std::map<uint32_t, std::map<std::pair<int64_t, bool>, std::vector<uint32_t>>> ranks;
    for (uint32_t i = 0; i < windows.size(); ++i) {
        const ModelOp& op = model.ops()[i];
        if (op.kind == OpKind::Incr && op.number && model.rising(op.keys[0]))
            ranks[op.keys[0]][{*op.number, false}].push_back(i);
        for (const Slot slot : op.seen)
            if (model.rising(model.key_of(slot)) && model.number(slot))
                ranks[model.key_of(slot)][{*model.number(slot), true}].push_back(i);
    }
    bool narrowed = false;
    for (const auto& [key, by_number] : ranks) {
        Duration lo{std::numeric_limits<int64_t>::min()};
        for (const auto& [number, ops] : by_number) {
            for (const uint32_t i : ops)
                if (raise(windows[i].lo, lo)) narrowed = true;
            for (const uint32_t i : ops)
                lo = std::max(lo, windows[i].lo);
        }
        Duration hi = kNever;
        for (auto at = by_number.rbegin(); at != by_number.rend(); ++at) {
            for (const uint32_t i : at->second)
                if (lower(windows[i].hi, hi)) narrowed = true;
            for (const uint32_t i : at->second)
                hi = std::min(hi, windows[i].hi);
        }
    }
    return narrowed;
}

// Commands of one connection take effect in the order sent: each after the earliest moment of any
// certain one before it and before the latest moment of any certain one after it. True if something
// narrowed.
bool narrow_by_connection(const Model& model, std::vector<Window>& windows) {
    std::map<uint64_t, std::vector<std::pair<uint64_t, uint32_t>>> connections;
    for (uint32_t i = 0; i < windows.size(); ++i) {
        const Op& op = *model.ops()[i].source;
        if (op.connection != 0) connections[op.connection].push_back({op.sequence, i});
    }
    bool narrowed = false;
    for (auto& [connection, ops] : connections) {
        std::sort(ops.begin(), ops.end());
        Duration lo{std::numeric_limits<int64_t>::min()};
        for (const auto& [place, i] : ops) {
            if (raise(windows[i].lo, lo)) narrowed = true;
            if (windows[i].certain) lo = windows[i].lo;
        }
        Duration hi = kNever;
        for (auto at = ops.rbegin(); at != ops.rend(); ++at) {
            Window& window = windows[at->second];
            if (lower(window.hi, hi)) narrowed = true;
            if (window.certain) hi = window.hi;
        }
    }
    return narrowed;
}

// Disjoint sets of keys joined by operations on several keys.
class KeyGroups {
public:
    uint32_t find(const std::string& key) {
        const auto [at, fresh] = numbers_.emplace(key, static_cast<uint32_t>(parent_.size()));
        if (fresh) parent_.push_back(at->second);
        return root(at->second);
    }
    void join(const std::string& a, const std::string& b) {
        const uint32_t left = find(a), right = find(b);
        parent_[std::max(left, right)] = std::min(left, right);
    }

private:
    uint32_t root(uint32_t at) {
        while (parent_[at] != at)
            at = parent_[at] = parent_[parent_[at]];
        return at;
    }
    std::map<std::string, uint32_t> numbers_;
    std::vector<uint32_t> parent_;
};

std::vector<Window> narrowed(const Model& model, bool by_connection) {
    // Each round spreads what is known over one more edge; stopping early only loses sharpness.
    constexpr int kRoundsMax = 64;
    std::vector<Window> windows = windows_of(model);
    for (int round = 0; round < kRoundsMax; ++round) {
        bool more = narrow_by_sight(model, windows);
        if (narrow_by_counting(model, windows)) more = true;
        if (by_connection && narrow_by_connection(model, windows)) more = true;
        if (!more) break;
    }
    return windows;
}

struct Part {
    std::vector<SearchOp> ops;
    SearchResult result;
};

// Every part with its result. Parts come in the order of their first operation.
std::vector<Part> search_parts(Model& model, const Promise& promise, uint64_t steps_max) {
    const std::vector<Window> windows = narrowed(model, promise.by_connection);
    KeyGroups groups;
    for (const ModelOp& op : model.ops())
        for (const std::string& key : op.source->keys)
            groups.join(op.source->keys[0], key);
    std::map<uint32_t, size_t> part_of;
    std::vector<Part> parts;
    for (uint32_t i = 0; i < windows.size(); ++i) {
        const Op& op = *model.ops()[i].source;
        const auto [at, fresh] = part_of.emplace(groups.find(op.keys[0]), parts.size());
        if (fresh) parts.emplace_back();
        parts[at->second].ops.push_back({.op = i,
                                         .lo = windows[i].lo,
                                         .hi = windows[i].hi,
                                         .certain = windows[i].certain,
                                         .chain = promise.by_connection ? op.connection : 0,
                                         .place = op.sequence});
    }
    for (Part& part : parts)
        part.result = search(model, part.ops, steps_max);
    return parts;
}

std::string keys_text(const Model& model, const Part& part) {
    std::vector<std::string> names;
    for (const SearchOp& op : part.ops)
        for (const uint32_t key : model.ops()[op.op].keys)
            names.push_back(model.key_name(key));
    std::sort(names.begin(), names.end());
    names.erase(std::unique(names.begin(), names.end()), names.end());
    std::string out = names.size() == 1 ? "key" : "keys";
    for (size_t i = 0; i < names.size() && i < 8; ++i)
        out += " " + names[i];
    return names.size() > 8 ? out + " and " + std::to_string(names.size() - 8) + " more" : out;
}

// What an operation was narrowed to, where that says more than its line does.
std::string narrowings(const Model& model, const Part& part) {
    std::string out;
    for (const SearchOp& op : part.ops) {
        const Op& source = *model.ops()[op.op].source;
        const Duration end = source.outcome == Outcome::Ok ? source.completed : kNever;
        if (op.lo == source.invoked && op.hi == end) continue;
        out += "    " + print(source) + "   only " + std::to_string(op.lo.count()) + ".." +
               (op.hi == kNever ? "-" : std::to_string(op.hi.count())) + "\n";
    }
    return out;
}

Finding describe(const History& history, const Promise& promise, const SearchLimits& limits) {
    const auto violates = [&](const History& h, uint64_t& effort) {
        return quick_verdict(h, promise, limits.shrink_steps_max, &effort) == Verdict::Violation;
    };
    Finding finding{Verdict::Violation, promise.name, {}, {}};
    finding.trace = shrink(history, violates, limits.shrink_effort_max);
    Model model(finding.trace, promise.expiry);
    for (const Part& part : search_parts(model, promise, limits.steps_max)) {
        if (part.result.verdict != Verdict::Violation) continue;
        finding.text = "no order explains " + keys_text(model, part) + ".\n" +
                       explain(model, part.ops, part.result);
        const std::string narrow = narrowings(model, part);
        if (!narrow.empty())
            finding.text += "From what others saw" +
                            std::string(promise.by_connection ? " and the order sent" : "") +
                            ", in nanoseconds:\n" + narrow;
        break;
    }
    return finding;
}

}  // namespace

Verdict quick_verdict(const History& history, const Promise& promise, uint64_t steps_max,
                      uint64_t* effort) {
    Model model(history, promise.expiry);
    Verdict worst = Verdict::Pass;
    if (effort) *effort += history.size();
    for (const Part& part : search_parts(model, promise, steps_max)) {
        worst = std::max(worst, part.result.verdict);
        if (effort) *effort += part.result.steps;
    }
    return worst;
}

CheckReport judge(const History& history, const Promise& promise, const SearchLimits& limits) {
    Model model(history, promise.expiry);
    CheckReport report;
    report.operations = history.size();
    bool described = false;
    for (const Part& part : search_parts(model, promise, limits.steps_max)) {
        report.steps += part.result.steps;
        if (part.result.verdict == Verdict::Pass) continue;
        const std::string keys = keys_text(model, part);
        if (part.result.verdict == Verdict::Undecided) {
            report.findings.push_back({Verdict::Undecided,
                                       promise.name,
                                       keys + ": " + std::to_string(part.ops.size()) +
                                           " operations, no answer after " +
                                           std::to_string(part.result.steps) + " steps.\n",
                                       {}});
        } else if (described) {
            report.findings.push_back(
                {Verdict::Violation, promise.name, "no order explains " + keys + " either.\n", {}});
        } else {
            History suspects;
            if (promise.by_connection)
                suspects = history;  // other keys may hold the evidence
            else
                for (const SearchOp& op : part.ops)
                    suspects.push_back(*model.ops()[op.op].source);
            report.findings.push_back(describe(suspects, promise, limits));
            described = true;
        }
    }
    return report;
}

std::vector<std::vector<uint32_t>> parts_of(const History& history) {
    KeyGroups groups;
    for (const Op& op : history)
        for (const std::string& key : op.keys)
            groups.join(op.keys[0], key);
    std::map<uint32_t, size_t> part_of;
    std::vector<std::vector<uint32_t>> parts;
    for (uint32_t i = 0; i < history.size(); ++i) {
        const auto [at, fresh] = part_of.emplace(groups.find(history[i].keys[0]), parts.size());
        if (fresh) parts.emplace_back();
        parts[at->second].push_back(i);
    }
    return parts;
}

}  // namespace asterias::sim
