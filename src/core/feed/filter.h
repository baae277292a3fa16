// core/feed/filter.h: which keys a subscriber wants, in whichever database they are.
#pragma once

#include <map>
#include <string>

#include "core/feed/event.h"

namespace asterias::feed {

struct Filter {
    enum class Kind : uint8_t {
        Key = 1,
        Prefix = 2,
        Names = 3,  // all keys, without values; `text` is empty
    };
    Kind kind = Kind::Names;
    Bytes text{};
    auto operator<=>(const Filter&) const = default;

    bool matches(const Event& event) const {
        if (!event.names_key()) return true;
        return kind == Kind::Key ? event.key == text : event.key.view().starts_with(text.view());
    }
};

// A value for each of many filters. To find those that match an event takes one look-up for the
// key, and one for each length of prefix that is in use.
template <typename Value>
class FilterMap {
public:
    bool empty() const { return values_.empty(); }
    auto begin() { return values_.begin(); }
    auto end() { return values_.end(); }

    Value* find(const Filter& filter) {
        const auto found = values_.find(filter);
        return found == values_.end() ? nullptr : &found->second;
    }
    Value& operator[](const Filter& filter) {
        if (Value* known = find(filter)) return *known;
        if (filter.kind == Filter::Kind::Prefix) ++lengths_[filter.text.size()];
        return values_[{filter.kind, filter.text.compact()}];
    }
    void erase(const Filter& filter) {
        const bool counted = filter.kind == Filter::Kind::Prefix;
        const size_t length = filter.text.size();
        if (values_.erase(filter) && counted && --lengths_[length] == 0) lengths_.erase(length);
    }

    // Calls `visit(filter, value)`, which must not change this map.
    template <typename Visit>
    void for_each_match(const Event& event, Visit visit) {
        if (!event.names_key()) {
            for (auto& [filter, value] : values_)
                visit(filter, value);
            return;
        }
        const auto look_up = [&](Filter::Kind kind, size_t length) {
            const auto found =
                values_.find({kind, Bytes::literal(event.key.view().substr(0, length))});
            if (found != values_.end()) visit(found->first, found->second);
        };
        look_up(Filter::Kind::Key, event.key.size());
        for (const auto& [length, count] : lengths_) {
            if (length > event.key.size()) break;
            look_up(Filter::Kind::Prefix, length);
        }
        look_up(Filter::Kind::Names, 0);
    }

private:
    std::map<Filter, Value> values_;
    std::map<size_t, size_t> lengths_;  // how many prefixes have each length
};

}  // namespace asterias::feed
