#include "facet/queue/routing.h"

#include <algorithm>
#include <ranges>

#include "base/text.h"
#include "facet/queue/exchanges/exchange_types.h"
#include "facet/queue/policy/governing.h"
#include "facet/queue/topology.h"

namespace asterias::queue {
namespace {

constexpr std::string_view kPathEnd{"\0\0", 2};
constexpr size_t kBindingsStepMax = 512, kWorkOfShare = 16;

// Each word has its length plus one before it. An empty text has no words.
std::vector<std::string> path_words(std::string_view text) {
    std::vector<std::string> words;
    for (const auto word : std::views::split(text, '.'))
        words.push_back(
            key_of(Kind::Binding, static_cast<uint16_t>(word.size() + 1), std::string_view(word))
                .substr(1));
    return words;
}

struct Match {
    bool needs_all = true, counts_x = false;
};

std::optional<Match> match_of(const amqp::Table& arguments) {
    const amqp::Field* field = amqp::find_field(arguments, "x-match");
    if (!field) return Match();
    std::string_view word = field->value.view();
    const bool counts_x = word.ends_with("-with-x");
    if (counts_x) word.remove_suffix(7);
    if (!field->is_text() || (word != "all" && word != "any")) return std::nullopt;
    return Match{word == "all", counts_x};
}

// An argument without a value asks only that the header is there.
bool matches(const amqp::Table& arguments, const amqp::Table& headers) {
    const Match match = match_of(arguments).value_or(Match());
    for (const amqp::Field& wanted : arguments) {
        const std::string_view name = wanted.name.view();
        if (name == "x-match" || (name.starts_with("x-") && !match.counts_x)) continue;
        const amqp::Field* given = amqp::find_field(headers, name);
        const bool is_met = given && (wanted.type == 'V' || wanted.has_value_of(*given));
        if (is_met != match.needs_all) return is_met;
    }
    return match.needs_all;
}

class Router {
public:
    Router(Store& store, const Letter& letter) : store_(store), letter_(letter) {}

    std::vector<uint64_t> run(FoundExchange first) {
        seen_.insert(first.id);
        pending_.push_back(std::move(first));
        while (!pending_.empty() && queues_.size() <= kFanOutMax) {
            const FoundExchange next = std::move(pending_.back());
            pending_.pop_back();
            has_matched_ = false;
            visit(next);
            if (!has_matched_) follow_alternate(next);
        }
        return {queues_.begin(), queues_.end()};
    }

private:
    void visit(const FoundExchange& found) {
        const std::string all = key_of(Kind::Binding, found.id);
        const Routing routing = found.exchange.routing;
        if (found.id == 0) return add_by_names(Name::of(found.exchange.name));
        if (found.exchange.delays && delay_ms_in(headers()) > 0)
            return void(add({.destination = found.exchange.delays}));
        if (routing == Routing::Hash) return add_by_hash(found);
        if (routing == Routing::Fanout || routing == Routing::Headers)
            return add_bindings(all, routing == Routing::Headers);
        for (const Bytes& key : letter_.keys)
            routing == Routing::Direct ? add_bindings(all + path_of(key.view()), false)
                                       : walk_topic(all, path_words(key.view()));
    }

    void add_by_names(const Name& exchange) {
        if (!exchange.local.empty()) return;
        for (const Bytes& key : letter_.keys)
            if (const auto queue = store_.queue(exchange.beside(key.view()));
                queue && !queue->definition.holds_delays())
                queues_.insert(queue->id);
    }

    void add_by_hash(const FoundExchange& found) {
        const auto [at, is_new] = store_.shares.try_emplace(found.id);
        std::vector<Share>& shares = at->second;
        if (is_new)
            for (const kv::Pair& pair :
                 store_.with_prefix(key_of(Kind::Binding, found.id), found.exchange.bindings)) {
                const auto binding = decoded<Binding>(pair.value);
                shares.push_back(
                    {binding, static_cast<double>(weight_of(binding.pattern).value_or(1))});
            }
        const uint64_t hash = hash_of_message(found.exchange.arguments, letter_.keys.back(),
                                              std::bind_front(&Router::properties, this));
        while (!shares.empty()) {
            store_.expect(kWorkOfShare * shares.size());
            const size_t chosen = share_for(hash, shares);
            if (add(shares[chosen].binding)) return;
            std::erase_if(shares, [this](const Share& share) { return is_gone(share.binding); });
        }
    }

    // The argument wins over the policy. A built-in exchange without a record is matched here.
    std::optional<Bytes> alternate_for(const FoundExchange& found) {
        const Exchange& exchange = found.exchange;
        if (const auto own = alternate_of(exchange.arguments); own && *own) return *own;
        if (found.id != 0) return exchange.applied.and_then(alternate_in);
        if (Name::of(exchange.name).local.empty() || !seen_built_in_.insert(exchange.name).second)
            return std::nullopt;
        return policies_for(store_, exchange.name, Subject::Exchange).and_then(alternate_in);
    }

    void follow_alternate(const FoundExchange& from) {
        const auto alternate = alternate_for(from);
        if (!alternate) return;
        auto found = find_exchange(store_, Name::of(from.exchange.name).beside(alternate->view()));
        if (found && (found->id == 0 || seen_.insert(found->id).second))
            pending_.push_back(std::move(*found));
    }

    const amqp::Properties& properties() {
        if (!properties_)
            properties_ = amqp::Properties::read(letter_.properties()).value_or(amqp::Properties());
        return *properties_;
    }
    const amqp::Table& headers() {
        if (!headers_) headers_ = properties().headers();
        return *headers_;
    }

    // A binding whose destination is gone stays until its task has run.
    bool is_gone(const Binding& binding) {
        const uint64_t id = binding.destination;
        return binding.is_to_exchange ? !store_.find<Exchange>(key_of(Kind::Exchange, id))
                                      : !store_.queue(id);
    }

    // Returns false if the destination is gone.
    bool add(const Binding& binding) {
        if (is_gone(binding)) return false;
        const uint64_t id = binding.destination;
        if (!binding.is_to_exchange)
            queues_.insert(id);
        else if (seen_.insert(id).second)
            pending_.push_back({id, *store_.find<Exchange>(key_of(Kind::Exchange, id))});
        has_matched_ = true;
        return true;
    }

    void add_bindings(const std::string& prefix, bool by_headers) {
        std::string from;
        for (size_t step = 16; queues_.size() <= kFanOutMax;
             step = std::min(2 * step, kBindingsStepMax)) {
            const std::vector<kv::Pair> found = store_.with_prefix(prefix, step, from);
            for (const kv::Pair& pair : found)
                if (const auto binding = decoded<Binding>(pair.value);
                    !by_headers || matches(amqp::read_table(binding.arguments), headers()))
                    add(binding);
            if (found.size() < step) return;
            from = found.back().key.str() + '\0';
        }
    }

    // A state is a node of the trie, and the number of words that it has taken. Each is visited
    // once, so many '#' in a pattern cost no more than their number times that of the words.
    void walk_topic(const std::string& root, const std::vector<std::string>& words) {
        const std::string star = path_words("*")[0], hash = path_words("#")[0];
        std::map<std::string, bool> nodes;
        std::set<std::pair<const std::string*, size_t>> visited;
        std::vector<std::tuple<const std::string*, size_t, bool>> stack{{&root, 0, false}};
        const auto enter = [&](std::string node, size_t taken, bool is_hash) {
            const auto [at, is_new] = nodes.try_emplace(std::move(node));
            if (is_new) at->second = !store_.with_prefix(at->first, 1).empty();
            store_.run().elements.expect(at->first.size());
            if (at->second && visited.emplace(&at->first, taken).second)
                stack.emplace_back(&at->first, taken, is_hash);
        };
        while (!stack.empty()) {
            const auto [node, taken, is_hash] = stack.back();
            stack.pop_back();
            enter(*node + hash, taken, true);
            if (taken == words.size()) {
                add_bindings(*node + std::string(kPathEnd), false);
                continue;
            }
            if (is_hash) enter(*node, taken + 1, true);
            enter(*node + star, taken + 1, false);
            if (words[taken] != hash) enter(*node + words[taken], taken + 1, false);
        }
    }

    Store& store_;
    const Letter& letter_;
    std::optional<amqp::Properties> properties_;
    std::optional<amqp::Table> headers_;
    std::vector<FoundExchange> pending_;
    std::set<uint64_t> seen_, queues_;
    std::set<Bytes> seen_built_in_;
    bool has_matched_ = false;
};

}  // namespace

std::string path_of(std::string_view pattern) {
    return join_text(path_words(pattern), "").append(kPathEnd);
}

Checked<> check_binding(Routing routing, const Bytes& arguments) {
    if (arguments.size() > kArgumentsBytesMax)
        return fault(Code::PreconditionFailed,
                     "arguments have at most 16384 bytes (queue-arguments-bytes-max)");
    if (routing != Routing::Headers || match_of(amqp::read_table(arguments))) return {};
    return fault(Code::PreconditionFailed, "x-match is all, any, all-with-x or any-with-x");
}

Checked<std::vector<uint64_t>> route(Store& store, const Letter& letter) {
    std::vector<uint64_t> queues =
        Router(store, letter).run(TRY(find_exchange(store, letter.exchange)));
    if (queues.size() <= kFanOutMax) return queues;
    return fault(Code::PreconditionFailed,
                 "a message goes to at most 20000 queues (queue-fan-out-max)");
}

}  // namespace asterias::queue
