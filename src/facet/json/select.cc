#include "facet/json/select.h"

#include <compare>
#include <map>

#include "proto/regex/pattern.h"
#include "wire/json/tokens.h"

namespace asterias::rejson {
namespace {

// As in RedisJSON, an index before the beginning names the first element.
uint64_t place_of(int64_t index, uint64_t count) {
    const auto size = static_cast<int64_t>(count);
    return static_cast<uint64_t>(index < 0 ? std::max<int64_t>(index + size, 0)
                                           : std::min(index, size));
}

// Only scalars of one kind have an order.
std::partial_ordering order_of(const Value& a, const Value& b) {
    if (a.node || a.kind() != b.kind()) return std::partial_ordering::unordered;
    if (a.is(Kind::String)) return json::text_in_token(a.text) <=> json::text_in_token(b.text);
    if (!a.is(Kind::Number)) return a.text <=> b.text;
    return number_in(a.text).value <=> number_in(b.text).value;
}

class Selector {
public:
    explicit Selector(Document& document)
        : document_(document), work_(document.work), root_{document.root(), &document.top()} {}

    Matches from_root(std::span<const Step> steps) { return follow(root_, steps); }

private:
    Matches follow(const Match& start, std::span<const Step> steps) {
        Matches found;
        add(start, found);
        for (const Step& step : steps) {
            if (found.empty()) break;
            Matches further;
            for (const Match& match : found)
                if (match.value.node) take_step(step, match, further);
            let_go(std::exchange(found, std::move(further)));
        }
        return found;
    }

    void add(const Match& match, Matches& found) {
        work_.hold(sizeof match);
        found.push_back(match);
    }
    void let_go(const Matches& matches) { work_.let_go(matches.size() * sizeof(Match)); }

    static Match item_of(const Match& container, uint64_t position, const Value& value) {
        return {value, container.value.node, static_cast<uint32_t>(position), container.depth + 1};
    }
    void add_item(const Match& container, uint64_t position, Matches& found) {
        add(item_of(container, position, document_.at(*container.value.node, position)), found);
    }

    void take_step(const Step& step, const Match& from, Matches& found) {
        Node& node = *from.value.node;
        const bool is_array = from.value.is(Kind::Array);
        switch (step.form) {
            case Step::Form::Names:
                if (is_array) return;
                for (const std::string_view name : step.names)
                    if (const auto position = document_.find(node, name))
                        add_item(from, *position, found);
                return;
            case Step::Form::Indexes:
                if (!is_array) return;
                work_.spend(step.indexes.size());
                for (const int64_t index : step.indexes)
                    if (const uint64_t at = place_of(index, node.count); at < node.count)
                        add_item(from, at, found);
                return;
            case Step::Form::Slice:
                if (!is_array) return;
                for (uint64_t at = place_of(step.indexes[0], node.count);
                     at < place_of(step.indexes[1], node.count);
                     at += static_cast<uint64_t>(step.indexes[2]))
                    add_item(from, at, found);
                return;
            case Step::Form::Below:
                add(from, found);
                [[fallthrough]];
            case Step::Form::All:
            case Step::Form::Filter:
                document_.for_each(node, [&](uint64_t position, const Value& value) {
                    const Match item = item_of(from, position, value);
                    if (step.form == Step::Form::Below) {
                        if (value.node) take_step(step, item, found);
                    } else if (step.filter.empty() || holds(step.filter[0], item)) {
                        add(item, found);
                    }
                });
        }
    }

    Matches values_of(const Term& term, const Match& current) {
        if (term.form == Term::Form::Literal) return follow({term.literal, nullptr}, {});
        return follow(term.form == Term::Form::FromRoot ? root_ : current, term.steps);
    }

    // A comparison holds if it holds for any two values of its terms, and != if == does not.
    bool holds(const Condition& condition, const Match& current) {
        using Form = Condition::Form;
        const auto part_holds = [&](const Condition& part) { return holds(part, current); };
        if (condition.form == Form::Any) return std::ranges::any_of(condition.parts, part_holds);
        if (condition.form == Form::All) return std::ranges::all_of(condition.parts, part_holds);
        const Matches left = values_of(condition.terms[0], current);
        const Matches right =
            condition.form == Form::Exists ? Matches() : values_of(condition.terms[1], current);
        const bool is_found = std::ranges::any_of(left, [&](const Match& a) {
            return condition.form == Form::Exists ||
                   std::ranges::any_of(right, [&](const Match& b) {
                       return compares(condition.form, a.value, b.value);
                   });
        });
        let_go(left);
        let_go(right);
        return is_found != (condition.form == Form::Unequal);
    }

    bool compares(Condition::Form form, const Value& a, const Value& b) {
        using enum Condition::Form;
        if (form == Equal || form == Unequal)
            return document_.equal(a, b, Document::Numbers::ByValue);
        work_.spend(2 * kValueWork + 4 * (a.text.size() + b.text.size()));
        if (form == Regex)
            return a.is(Kind::String) && b.is(Kind::String) && occurs(b.text, a.text);
        const std::partial_ordering order = order_of(a, b);
        if (std::is_eq(order)) return form == AtMost || form == AtLeast;
        return form == Below || form == AtMost ? std::is_lt(order) : std::is_gt(order);
    }

    // A pattern that cannot be compiled matches nothing.
    bool occurs(std::string_view pattern_token, std::string_view text_token) {
        constexpr size_t kPatternsMost = 16;
        constexpr uint64_t kCompileWork = 64 * 1024, kSourceByteWork = 8 * 1024;
        auto known = patterns_.find(pattern_token);
        if (known == patterns_.end()) {
            if (patterns_.size() == kPatternsMost) patterns_.clear();
            work_.spend(kCompileWork + kSourceByteWork * pattern_token.size());
            known = patterns_
                        .emplace(pattern_token,
                                 regex::Pattern::compile(json::text_in_token(pattern_token)))
                        .first;
            // A short pattern can be large, such as \pL{100}.
            work_.spend(known->second ? known->second->size() * kSourceByteWork / 16
                                      : 64 * kCompileWork);
        }
        if (!known->second) return false;
        work_.spend(4 * known->second->size() * text_token.size());
        return known->second->occurs_in(json::text_in_token(text_token));
    }

    Document& document_;
    Workspace& work_;
    const Match root_;
    std::map<std::string_view, Result<regex::Pattern>> patterns_;
};

}  // namespace

Matches select(Document& document, std::span<const Step> steps) {
    return Selector(document).from_root(steps);
}

}  // namespace asterias::rejson
