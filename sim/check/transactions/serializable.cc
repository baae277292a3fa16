#include "sim/check/transactions/serializable.h"

#include <algorithm>
#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <ranges>
#include <vector>

#include "sim/check/atomic.h"
#include "sim/check/history.h"

namespace asterias::sim {

// A graph of which transaction must come before which, and its cycles.

// serializable.h explains them.
enum class Dependency : uint8_t { WriteWrite, WriteRead, ReadWrite, RealTime };

class Dependencies {
public:
    struct Edge {
        size_t from = 0, to = 0;  // places in the history
        Dependency kind = Dependency::RealTime;
        const std::string* key = nullptr;  // null for RealTime
    };

    // Begins with the edges of real time. An operation that is not Ok has none that leaves it.
    explicit Dependencies(const History& history);

    // Ignores an edge from an operation to itself. The key outlives this.
    void add(const Edge& edge);
    // The edges of a short cycle in their order, or none if the graph has no cycle.
    std::vector<Edge> find_cycle() const;

private:
    std::vector<size_t> nodes_of_some_cycle() const;
    std::vector<Edge> shortest_cycle_through(size_t start) const;

    // The nodes behind the operations are the moments of their answers, in a chain. So real time
    // takes three edges for each operation, and not one for each pair.
    const size_t operations_;
    std::vector<std::vector<Edge>> leaving_;
};

namespace {

constexpr size_t kCycleStartsMax = 32;

constexpr size_t kAnomaliesMax = 8;

struct Append {
    size_t op = 0, step = 0;
    std::optional<size_t> place{};  // in the longest read
};

struct ListRead {
    size_t op = 0, step = 0;
    std::string_view values;
    size_t length = 0;
};

struct ListHistory {
    std::map<std::string_view, Append> appends;  // by value
    std::vector<ListRead> reads;
    std::vector<const Append*> versions;  // what the longest read shows
    std::vector<const Append*> unseen;    // of committed transactions
};

bool begins_with_values(std::string_view whole, std::string_view first) {
    return first.empty() || (whole.starts_with(first) &&
                             (whole.size() == first.size() || whole[first.size()] == ' '));
}

// As Adya and Elle name it.
std::string name_of_cycle(const std::vector<Dependencies::Edge>& cycle) {
    const auto count = [&cycle](Dependency kind) {
        return std::ranges::count(cycle, kind, &Dependencies::Edge::kind);
    };
    const std::string name = count(Dependency::ReadWrite) > 1   ? "G2"
                             : count(Dependency::ReadWrite) > 0 ? "G-single"
                             : count(Dependency::WriteRead) > 0 ? "G1c"
                                                                : "G0";
    return count(Dependency::RealTime) > 0 ? name + "-realtime" : name;
}

class ListJudge {
public:
    // `history` outlives this.
    explicit ListJudge(const History& history)
        : history_(history), done_by_(history.size(), kNever) {
        for (size_t op = 0; op < history.size(); ++op)
            take(op);
        for (auto& [key, list] : lists_)
            order_versions(key, list);
        // Without an order of the versions, the rest would only repeat what was found.
        if (!report_.findings.empty()) return;
        for (auto& [key, list] : lists_) {
            judge_unseen(key, list);
            judge_steps(key, list);
        }
        if (report_.verdict() != Verdict::Violation) judge_cycles();
    }

    CheckReport report() && { return std::move(report_); }

private:
    void found(std::string text, std::vector<size_t> ops, Verdict verdict = Verdict::Violation) {
        if (report_.findings.size() >= kAnomaliesMax && report_.verdict() >= verdict) return;
        Finding finding{verdict, "serializable", std::move(text) + ".\n", {}};
        ops.erase(std::unique(ops.begin(), ops.end()), ops.end());
        for (const size_t op : ops)
            finding.trace.push_back(history_[op]);
        report_.findings.push_back(std::move(finding));
    }

    void take(size_t index) {
        const Op& op = history_[index];
        if (op.outcome == Outcome::Ok) done_by_[index] = op.completed;
        for (size_t step = 0; step < op.keys.size(); ++step) {
            ListHistory& list = lists_[op.keys[step]];
            if (const std::string& value = op.arguments[step]; !value.empty()) {
                const auto [known, fresh] = list.appends.try_emplace(value, Append{index, step});
                if (!fresh)
                    found("the clients append " + value + " to " + op.keys[step] + " twice",
                          {known->second.op, index}, Verdict::Undecided);
            } else if (op.outcome == Outcome::Ok) {
                const Value& seen = op.results[step];
                ListRead read{index, step, seen ? std::string_view(*seen) : std::string_view()};
                if (!read.values.empty()) read.length = std::ranges::count(read.values, ' ') + 1;
                list.reads.push_back(read);
            }
        }
    }

    void order_versions(const std::string& key, ListHistory& list) {
        if (list.reads.empty()) return;
        const ListRead longest = std::ranges::max(list.reads, {}, &ListRead::length);
        for (const ListRead& read : list.reads)
            if (!begins_with_values(longest.values, read.values))
                return found("incompatible orders: of two reads of " + key +
                                 ", neither is the beginning of the other",
                             {read.op, longest.op});
        for (const auto word : std::views::split(longest.values, ' ')) {
            const std::string_view value(word.begin(), word.end());
            const auto what = [&] { return key + " holds " + std::string(value); };
            const auto known = list.appends.find(value);
            if (known == list.appends.end())
                return found("foreign value: " + what() + ", which nobody appended", {longest.op});
            Append& append = known->second;
            if (append.place)
                return found("duplicate: " + what() + " twice", {append.op, longest.op});
            if (history_[append.op].outcome == Outcome::Failed)
                return found("aborted read (G1a): " + what() + ", whose transaction was refused",
                             {append.op, longest.op});
            append.place = list.versions.size();
            list.versions.push_back(&append);
        }
        note_sightings(list);
    }

    // A transaction is done when the first read that shows one of its appends is answered.
    void note_sightings(const ListHistory& list) {
        std::vector<Duration> first_by_length(list.versions.size() + 1, kNever);
        for (const ListRead& read : list.reads)
            first_by_length[read.length] =
                std::min(first_by_length[read.length], history_[read.op].completed);
        Duration first = kNever;
        for (size_t length = list.versions.size(); length > 0; --length) {
            first = std::min(first, first_by_length[length]);
            Duration& done = done_by_[list.versions[length - 1]->op];
            done = std::min(done, first);
        }
    }

    void judge_unseen(const std::string& key, ListHistory& list) {
        const auto invoked = [this](const ListRead& read) { return history_[read.op].invoked; };
        const auto last = std::ranges::max_element(list.reads, {}, invoked);
        for (const auto& [value, append] : list.appends) {
            if (append.place || done_by_[append.op] == kNever) continue;
            list.unseen.push_back(&append);
            if (last != list.reads.end() && done_by_[append.op] < invoked(*last))
                return found(
                    "lost append: no read of " + key + " shows " + std::string(value) +
                        ", although its transaction was " +
                        (history_[append.op].outcome == Outcome::Ok ? "answered" : "seen") +
                        " before the last of them",
                    {append.op, last->op});
        }
        if (!list.unseen.empty()) found(key + " has no final read", {}, Verdict::Undecided);
    }

    // The length of the list before and after a step.
    struct Length {
        size_t before = 0, behind = 0;
    };
    using Lengths = std::map<std::pair<size_t, size_t>, Length>;  // by operation and step

    Lengths lengths_of(const std::string& key, const ListHistory& list) {
        Lengths lengths;
        for (const ListRead& read : list.reads)
            lengths[{read.op, read.step}] = {read.length, read.length};
        for (const Append* append : list.versions) {
            const size_t length = *append->place + 1;
            lengths[{append->op, append->step}] = {length - 1, length};
            const Op& op = history_[append->op];
            if (op.outcome == Outcome::Ok && op.results[append->step] != std::to_string(length))
                found("wrong length: " + op.arguments[append->step] + " is value number " +
                          std::to_string(length) + " of " + key +
                          ", but its append was answered otherwise",
                      {append->op});
        }
        return lengths;
    }

    void judge_steps(const std::string& key, const ListHistory& list) {
        for (const ListRead& read : list.reads) {
            if (read.length == 0) continue;
            const Append& last = *list.versions[read.length - 1];
            const Op& writer = history_[last.op];
            for (size_t step = last.step + 1; last.op != read.op && step < writer.keys.size();
                 ++step)
                if (writer.keys[step] == key && !writer.arguments[step].empty())
                    return found("intermediate read (G1b): a read of " + key +
                                     " shows only some appends of a transaction",
                                 {last.op, read.op});
        }
        const Lengths lengths = lengths_of(key, list);
        const auto broken = std::ranges::adjacent_find(lengths, [](const auto& a, const auto& b) {
            return a.first.first == b.first.first && a.second.behind != b.second.before;
        });
        if (broken != lengths.end())
            found("internal: " + key + " changed between two steps of one transaction",
                  {broken->first.first});
    }

    static void add_edges(const std::string& key, const ListHistory& list, Dependencies& graph) {
        const auto before_version = [&](size_t from, size_t place, Dependency kind) {
            if (place < list.versions.size())
                return graph.add({from, list.versions[place]->op, kind, &key});
            for (const Append* append : list.unseen)
                graph.add({from, append->op, kind, &key});
        };
        for (const Append* append : list.versions)
            before_version(append->op, *append->place + 1, Dependency::WriteWrite);
        for (const ListRead& read : list.reads) {
            if (read.length > 0)
                graph.add(
                    {list.versions[read.length - 1]->op, read.op, Dependency::WriteRead, &key});
            before_version(read.op, read.length, Dependency::ReadWrite);
        }
    }

    void judge_cycles() {
        static constexpr std::array<std::string_view, 4> kBecause = {
            "ww, the next one appended behind it to ", "wr, the next one read its append to ",
            "rw, it missed the append of the next one to ",
            "rt, it was answered before the next one began"};
        Dependencies graph(history_);
        for (const auto& [key, list] : lists_)
            add_edges(key, list, graph);
        const auto cycle = graph.find_cycle();
        if (cycle.empty()) return;
        std::string text = "cycle (" + name_of_cycle(cycle) + "): each of these " +
                           std::to_string(cycle.size()) +
                           " transactions must come before the next, and the last before the first";
        std::vector<size_t> ops;
        for (const Dependencies::Edge& edge : cycle) {
            ops.push_back(edge.from);
            text += ".\n  " + std::to_string(ops.size()) + ": ";
            text += kBecause[static_cast<size_t>(edge.kind)];
            if (edge.key) text += *edge.key;
        }
        found(std::move(text), std::move(ops));
    }

    const History& history_;
    std::vector<Duration> done_by_;  // by operation; kNever: it is not known to be committed
    std::map<std::string, ListHistory> lists_;
    CheckReport report_;
};

}  // namespace

Dependencies::Dependencies(const History& history) : operations_(history.size()) {
    std::vector<size_t> answered;
    for (size_t i = 0; i < history.size(); ++i)
        if (history[i].outcome == Outcome::Ok) answered.push_back(i);
    const auto completed = [&history](size_t i) { return history[i].completed; };
    std::ranges::sort(answered, {}, completed);
    leaving_.resize(operations_ + answered.size());
    for (size_t rank = 0; rank < answered.size(); ++rank) {
        add({answered[rank], operations_ + rank});
        if (rank > 0) add({operations_ + rank - 1, operations_ + rank});
    }
    for (size_t i = 0; i < history.size(); ++i) {
        const auto later = std::ranges::lower_bound(answered, history[i].invoked, {}, completed);
        if (const auto earlier = static_cast<size_t>(later - answered.begin()))
            add({operations_ + earlier - 1, i});
    }
}

void Dependencies::add(const Edge& edge) {
    if (edge.from != edge.to) leaving_[edge.from].push_back(edge);
}

// Removes the nodes that nothing leads to, as long as there are any. Each node that is left has a
// predecessor that is left, so a walk backwards must meet itself.
std::vector<size_t> Dependencies::nodes_of_some_cycle() const {
    std::vector<size_t> entering(leaving_.size()), free;
    for (const auto& edges : leaving_)
        for (const Edge& edge : edges)
            ++entering[edge.to];
    for (size_t node = 0; node < leaving_.size(); ++node)
        if (entering[node] == 0) free.push_back(node);
    for (size_t i = 0; i < free.size(); ++i)
        for (const Edge& edge : leaving_[free[i]])
            if (--entering[edge.to] == 0) free.push_back(edge.to);
    if (free.size() == leaving_.size()) return {};
    std::vector<size_t> predecessor(leaving_.size()), walk;
    size_t node = 0;
    for (size_t from = 0; from < leaving_.size(); ++from)
        if (entering[from] > 0)
            for (const Edge& edge : leaving_[from])
                predecessor[node = edge.to] = from;
    for (std::vector<bool> seen(leaving_.size()); !seen[node]; node = predecessor[node]) {
        seen[node] = true;
        walk.push_back(node);
    }
    walk.erase(walk.begin(), std::ranges::find(walk, node));
    return walk;
}

// Only operations count for the length. Requires that `start` is an operation on a cycle.
std::vector<Dependencies::Edge> Dependencies::shortest_cycle_through(size_t start) const {
    std::vector<const Edge*> came_by(leaving_.size());
    for (std::deque<size_t> next{start}; !came_by[start];) {
        const size_t node = next.front();
        next.pop_front();
        for (const Edge& edge : leaving_[node]) {
            if (came_by[edge.to]) continue;
            came_by[edge.to] = &edge;
            edge.to < operations_ ? next.push_back(edge.to) : next.push_front(edge.to);
        }
    }
    std::vector<Edge> cycle;
    size_t node = start;
    do {
        Edge edge = *came_by[node];
        while (edge.from >= operations_)
            edge.from = came_by[edge.from]->from;
        cycle.push_back(edge);
        node = edge.from;
    } while (node != start);
    std::ranges::reverse(cycle);
    return cycle;
}

std::vector<Dependencies::Edge> Dependencies::find_cycle() const {
    std::vector<size_t> starts = nodes_of_some_cycle();
    std::erase_if(starts, [this](size_t node) { return node >= operations_; });
    starts.resize(std::min(starts.size(), kCycleStartsMax));
    std::ranges::sort(starts);
    std::vector<Edge> best;
    for (const size_t start : starts)
        if (auto cycle = shortest_cycle_through(start); best.empty() || cycle.size() < best.size())
            best = std::move(cycle);
    return best;
}

History take_transactions(History& history) {
    History taken;
    std::erase_if(history, [&taken](Op& op) {
        if (op.kind != OpKind::Txn) return false;
        taken.push_back(std::move(op));
        return true;
    });
    return taken;
}

CheckReport check_serializable(const History& history) {
    const History merged = merge_requests(history);
    CheckReport report = ListJudge(merged).report();
    report.add(check_requests(history));
    report.operations = history.size();
    return report;
}

}  // namespace asterias::sim
