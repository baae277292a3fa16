// core/collection/facet_store.h: the one collection of a facet's keyspace during one command
// (core/store/facet.h). A facet derives its own store from it.
// 1. Every key here is an element's own key, without the prefix of the collection.
// 2. The first write creates the collection. A command that has written ends with store_head().
// 3. Writes count as work, so a command with many of them leaves the event loop.
// 4. A facet whose rows decide what is deleted gives them a checksum, which its code does not see
//    (docs/internals/formats/record.md). A wrong one, or a wrong ID in the head, throws DamagedRow.
// Threading: it lives for one evaluation.
#pragma once

#include <map>

#include "core/collection/collection.h"
#include "core/store/calls.h"

namespace asterias::kv {

class FacetStore {
public:
    // Says which rows have a checksum. Their values are encoded structs. The head has the key "".
    using HasChecksum = bool (*)(std::string_view key);
    // The collection is at keys[0] of the run.
    explicit FacetStore(Run& run, HasChecksum has_checksum = nullptr);

    Run& run() const { return run_; }
    // Announces work equal to reading `bytes` bytes. The command may then run off the event loop.
    void expect(uint64_t bytes) { run_.elements.expect(bytes); }

    std::optional<Bytes> get(std::string_view key);
    std::optional<Bytes> get_bytes(std::string_view key, ByteRange part);
    template <typename Value>
    std::optional<Value> get_as(std::string_view key) {
        return get(key).transform(
            [](const Bytes& bytes) { return members::decode<Value>(bytes).value(); });
    }
    std::vector<Pair> range(std::string_view from, std::string_view to, size_t limit,
                            Direction direction = Direction::Up);
    // Returns up to `limit` elements whose keys begin with `prefix` and are not less than `from`.
    std::vector<Pair> with_prefix(std::string_view prefix, size_t limit,
                                  std::string_view from = {});
    // These return up to `count` elements with the prefix, and whether more follow. page_from()
    // begins at the key `from`, and page() after the key `after`.
    Page<Pair> page_from(std::string_view prefix, std::string_view from, size_t count);
    Page<Pair> page(std::string_view prefix, std::string after, size_t count) {
        return page_from(prefix, after += '\0', count);
    }

    void put(std::string_view key, Bytes value);
    void put_as(std::string_view key, const auto& value) { put(key, members::encode(value)); }
    void remove(std::string_view key);
    // Deletes the range with a single write, which lets the engine drop whole files.
    void remove_range(std::string_view from, std::string_view to);

    // These count the command's writes so far, and the bytes of its puts.
    size_t writes() const { return writes_; }
    size_t written_bytes() const { return written_bytes_; }

protected:
    bool exists() const { return !prefix_.empty(); }
    // The head is the facet's part of the collection's own record. A new head is empty.
    Bytes stored_head() const;
    void store_head(const Bytes& head);
    // Treats the stored elements as absent from here on. The next write deletes them.
    void abandon() { prefix_ = {}; }

private:
    void make();
    void confirm_id();
    Bytes checked(std::string_view key, Bytes stored) const;
    Bytes with_checksum(std::string_view key, Bytes value) const;

    Run& run_;
    const HasChecksum has_checksum_;
    bool is_id_confirmed_ = false;
    std::optional<Collection> collection_;  // always set
    Bytes prefix_;
    size_t writes_ = 0, written_bytes_ = 0;
};

// Caches records that a command decodes once, changes in place, and writes back at its end.
template <typename Record>
class RecordCache {
public:
    struct Entry {
        std::optional<Record> value;  // resetting this value deletes the record
        Bytes stored;                 // the encoded record in the store, or empty
    };

    // Reads the record at its first use. The reference lasts as long as the cache.
    std::optional<Record>& load(FacetStore& store, const std::string& key) {
        const auto [at, is_new] = entries.try_emplace(key);
        if (is_new)
            if (const auto stored = store.get(key))
                at->second = {members::decode<Record>(*stored).value(), *stored};
        return at->second.value;
    }
    // Like load(), but returns a pointer, which is null if the record does not exist.
    Record* find(FacetStore& store, const std::string& key) {
        std::optional<Record>& value = load(store, key);
        return value ? &*value : nullptr;
    }
    void write_back(FacetStore& store) const {
        for (const auto& [key, entry] : entries) {
            Bytes now =
                entry.value ? members::encode(*entry.value, entry.stored.size() + 64) : Bytes();
            if (now != entry.stored)
                now.empty() ? store.remove(key) : store.put(key, std::move(now));
        }
    }

    std::map<std::string, Entry> entries;
};

// How the leader evaluates a TYPED_CALL (facet/all/commands.def).
// 1. The first value of the command is the encoded argument of the handler.
// 2. A store may have a static member refusal_of(argument), which returns an optional reply. It
//    refuses an argument before anything is read.
// 3. The handler returns a Reply, an answer, or a std::expected of an answer. The facet's function
//    reply_of() makes the reply for the error of an expected.
// 4. The store is finished after a write, unless the reply is an error.
template <typename Answer>
Reply reply_for(Answer answer) {
    if constexpr (std::is_same_v<Answer, Reply>)
        return answer;
    else if constexpr (requires { answer.error(); })
        return answer ? reply_for(std::move(*answer)) : reply_of(answer.error());
    else
        return Reply::bulk(members::encode(answer));
}

template <typename Store, typename Argument, typename Answer>
Reply evaluate_call(Run& run, Answer (*handler)(Store&, Argument)) {
    auto argument = members::decode<std::remove_cvref_t<Argument>>(run.c.values[0]);
    if (!argument || run.keys.size() != 1) return Reply::error(kSyntaxError);
    if constexpr (requires { Store::refusal_of(*argument); })
        if (auto refusal = Store::refusal_of(*argument)) return std::move(*refusal);
    Store store(run);
    Reply reply = reply_for(handler(store, std::move(*argument)));
    if (reply.kind != Reply::Kind::Error && run.c.is_write()) store.finish();
    return reply;
}

}  // namespace asterias::kv
