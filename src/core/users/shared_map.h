// core/users/shared_map.h: a map by name whose copies share the entries that they have in common.
// 1. A copy takes one pointer for about a hundred entries, and an edit copies only one such chunk.
// 2. for_each_difference() skips the chunks that two maps share.
// Threading: any thread may read or copy a map. A copy is edited while its original is still alive.
#pragma once

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/check.h"

namespace asterias::users {

template <typename Value>
class SharedMap {
    using Chunk = std::map<std::string, Value, std::less<>>;
    using Chunks = std::vector<std::shared_ptr<Chunk>>;  // ascending, and none is empty

public:
    class Iterator {
    public:
        using value_type = Chunk::value_type;
        using difference_type = std::ptrdiff_t;

        Iterator() = default;
        const value_type& operator*() const { return *entry_; }
        const value_type* operator->() const { return &*entry_; }
        Iterator& operator++() {
            if (++entry_ == (*chunks_)[chunk_]->cend()) *this = Iterator(*chunks_, chunk_ + 1);
            return *this;
        }
        Iterator operator++(int) {
            const Iterator before = *this;
            ++*this;
            return before;
        }
        bool operator==(const Iterator& other) const {
            return chunk_ == other.chunk_ && entry_ == other.entry_;
        }

    private:
        friend SharedMap;
        Iterator(const Chunks& chunks, size_t chunk) : chunks_(&chunks), chunk_(chunk) {
            if (chunk < chunks.size()) entry_ = chunks[chunk]->cbegin();
        }

        const Chunks* chunks_ = nullptr;
        size_t chunk_ = 0;
        Chunk::const_iterator entry_{};
    };

    size_t size() const { return size_; }
    bool empty() const { return size_ == 0; }
    Iterator begin() const { return {chunks_, 0}; }
    Iterator end() const { return {chunks_, chunks_.size()}; }
    Iterator lower_bound(std::string_view name) const {
        if (chunks_.empty()) return end();
        Iterator found(chunks_, chunk_of(name));
        const Chunk& chunk = *chunks_[found.chunk_];
        found.entry_ = chunk.lower_bound(name);
        return found.entry_ == chunk.end() ? Iterator(chunks_, found.chunk_ + 1) : found;
    }
    Iterator upper_bound(std::string_view name) const {
        return lower_bound(std::string(name) + '\0');
    }
    Iterator find(std::string_view name) const {
        const Iterator found = lower_bound(name);
        return found != end() && found->first == name ? found : end();
    }
    bool contains(std::string_view name) const { return find(name) != end(); }
    const Value& at(std::string_view name) const {
        const Iterator found = find(name);
        CHECK(found != end(), "the caller knows that the map has this name");
        return found->second;
    }

    // Adds the name if it is missing. The reference is valid until the map is copied or edited.
    Value& operator[](std::string_view name) {
        if (chunks_.empty()) chunks_.push_back(std::make_shared<Chunk>());
        const size_t at = chunk_of(name);
        Chunk& chunk = own(at);
        const auto [entry, is_new] = chunk.try_emplace(std::string(name));
        Value& value = entry->second;
        size_ += is_new;
        if (chunk.size() <= kChunkEntries) return value;
        const auto upper = std::make_shared<Chunk>();
        while (chunk.size() > upper->size())
            upper->insert(upper->begin(), chunk.extract(std::prev(chunk.end())));
        chunks_.insert(chunks_.begin() + at + 1, upper);
        return value;
    }
    bool erase(std::string_view name) {
        if (!contains(name)) return false;
        const size_t at = chunk_of(name);
        Chunk& chunk = own(at);
        chunk.erase(chunk.find(name));
        if (chunk.empty()) chunks_.erase(chunks_.begin() + at);
        --size_;
        return true;
    }

    // Calls visit(name, earlier value, value) in the order of the names. A missing value is null.
    void for_each_difference(const SharedMap& earlier, const auto& visit) const {
        const Value* const none = nullptr;
        for (Iterator old = earlier.begin(), now = begin(); old != earlier.end() || now != end();) {
            if (now == end() || (old != earlier.end() && old->first < now->first)) {
                visit(old->first, &old->second, none);
                ++old;
            } else if (old == earlier.end() || now->first < old->first) {
                visit(now->first, none, &now->second);
                ++now;
            } else if (&*old == &*now) {
                old = Iterator(earlier.chunks_, old.chunk_ + 1);
                now = Iterator(chunks_, now.chunk_ + 1);
            } else {
                if (old->second != now->second) visit(now->first, &old->second, &now->second);
                ++old;
                ++now;
            }
        }
    }
    bool operator==(const SharedMap& other) const {
        return size_ == other.size_ && std::ranges::equal(*this, other);
    }

private:
    static constexpr size_t kChunkEntries = 128;

    // Requires: there is a chunk. Only the first one may be empty.
    size_t chunk_of(std::string_view name) const {
        const auto behind = std::partition_point(
            chunks_.begin() + 1, chunks_.end(),
            [name](const auto& chunk) { return chunk->begin()->first <= name; });
        return static_cast<size_t>(behind - chunks_.begin()) - 1;
    }
    Chunk& own(size_t at) {
        if (chunks_[at].use_count() > 1) chunks_[at] = std::make_shared<Chunk>(*chunks_[at]);
        return *chunks_[at];
    }

    Chunks chunks_;
    size_t size_ = 0;
};

}  // namespace asterias::users
