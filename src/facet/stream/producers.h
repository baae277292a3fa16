// facet/stream/producers.h: the message IDs by which XADD IDMP recognises a repeated entry.
// Behind the prefix of the collection in the space Order:
//
//     {i}                      = {settings}{counters}{IdSet of all}
//     {i}{a}{id}               = {producer}{message ID}
//     {i}{p}{producer}         = {number}{IdSet of the producer}
//     {i}{q}{number}{id}: the same entry, for the producer's own list
//     {i}{m}{number}{message ID} = {id}
//
// A message ID is forgotten when the time of its entry's id is older than the duration, or when its
// producer has more than the most. Each new message ID deletes a few that are forgotten.
#pragma once

#include "facet/stream/group.h"

namespace asterias::kv {

class Producers {
public:
    struct Figures {
        uint64_t duration_s = 100, ids_most = 100;  // as in Redis
        uint64_t producers = 0, added = 0, duplicates = 0;
    };
    struct Message {
        Bytes producer, id;
    };

    // Requires: the stream exists, and it outlives this object.
    Producers(Stream& stream, int64_t now_ms);

    // False if the stream has never had a producer or a setting.
    bool is_used() const { return is_used_; }
    uint64_t remembered() const { return all_.size(); }
    // Returns the entry that was added with this message ID, if that is remembered.
    std::optional<StreamId> find(const Message& message) const;
    void remember(const Message& message, StreamId entry);
    void forget_all();
    // The caller stores the stream after this.
    void store();

    Figures figures;

private:
    struct Producer {
        uint64_t number;
        IdSet entries;
    };
    Bytes key_of(std::string_view kind, std::string_view rest = {}) const;
    Bytes numbered_key(char kind, uint64_t number, std::string_view rest = {}) const;
    std::optional<Producer> find_producer(const Bytes& name) const;
    std::optional<StreamId> stored_entry(const Message& message) const;
    void store_producer(const Bytes& name, Producer& producer);
    bool has_expired(StreamId entry) const;
    void forget(StreamId entry);

    Layer& records_;
    const Bytes prefix_;
    const int64_t now_ms_;
    IdSet all_;
    uint64_t producers_made_ = 0;
    bool is_used_ = false;
};

// The message ID that IDMPAUTO gives an entry. It does not depend on the order of the fields.
Bytes message_id_of(std::span<const Bytes> fields);

}  // namespace asterias::kv
