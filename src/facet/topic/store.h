// facet/topic/store.h: the collection of the list of topics, or of a group of logs, during one
// command. Its keys are those of records.h, without the prefix of the collection.
#pragma once

#include "core/collection/collection.h"
#include "facet/topic/records.h"

namespace asterias::topic {

class Store {
public:
    explicit Store(kv::Run& run);
    // Behind the last change. A command that has changed nothing writes nothing.
    void finish();

    kv::Run& run() const { return run_; }
    int64_t now_ms() const { return run_.context.now_ms; }
    // The command is about to do as much work as reading so many bytes, and may leave the shard.
    void expect(uint64_t bytes) { run_.elements.expect(bytes); }

    std::optional<Bytes> get(std::string_view key);
    template <typename Record>
    std::optional<Record> get_as(std::string_view key) {
        return get(key).transform(
            [](const Bytes& bytes) { return members::decode<Record>(bytes).value(); });
    }
    std::vector<kv::Pair> range(std::string_view from, std::string_view to, size_t limit);
    void put(std::string_view key, Bytes value);
    void remove(std::string_view key);
    // One write, however many keys there are. The engine then drops whole files.
    void remove_range(std::string_view from, std::string_view to);

    ListHead head;  // only the list uses it

private:
    kv::Run& run_;
    kv::Collection collection_;
    Bytes prefix_;  // empty until there are elements
    bool is_changed_ = false;
};

}  // namespace asterias::topic
