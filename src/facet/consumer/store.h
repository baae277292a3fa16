// facet/consumer/store.h: the collection of the keyspace @consumers during one command.
#pragma once

#include "core/collection/collection.h"
#include "facet/consumer/records.h"

namespace asterias::consumer {

template <typename T>
using Answer = std::expected<T, Refusal>;
inline std::unexpected<Refusal> refuse(Refusal refusal) { return std::unexpected(refusal); }

class Store {
public:
    explicit Store(kv::Run& evaluation);
    // Behind the last change. A command that has changed nothing writes nothing.
    void finish();

    kv::Run& evaluation() const { return evaluation_; }
    int64_t now_ms() const { return evaluation_.context.now_ms; }

    std::optional<Bytes> get(std::string_view key);
    template <typename Record>
    std::optional<Record> get_as(std::string_view key) {
        return get(key).transform(
            [](const Bytes& bytes) { return members::decode<Record>(bytes).value(); });
    }
    // The first elements whose keys begin with `prefix`, and are not before `from`.
    std::vector<kv::Pair> scan(std::string_view prefix, std::string_view from, size_t limit);
    void put(std::string_view key, Bytes value);
    template <typename Record>
    void put_as(std::string_view key, const Record& record) {
        put(key, members::encode(record));
    }
    void remove(std::string_view key);
    // Requires: `count` elements have such a key.
    void remove_all(std::string_view prefix, uint64_t count);

    Head head;

private:
    kv::Run& evaluation_;
    kv::Collection collection_;
    Bytes prefix_;  // empty until there are elements
    Head stored_head_;
    bool is_changed_ = false;
};

}  // namespace asterias::consumer
