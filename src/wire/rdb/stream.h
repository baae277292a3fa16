// wire/rdb/stream.h: a stream in RDB, read and written as the elements that StreamPart describes.
//
//     value = {number of nodes}{{first id}{listpack of entries}}...{length}{ids and counters}
//             {number of groups}{{name}{position}{pending entries}{consumers with their ids}}...
//
// RDB lists the pending entries of a group apart from their consumers, so both directions hold
// those in memory. Entries are held one node at a time.
// Reference: t_stream.c and rdb.c of Redis. Threading: one owner.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "wire/rdb/format.h"
#include "wire/rdb/input.h"
#include "wire/writer.h"

namespace asterias::rdb {

// As read_value(). A stream that contradicts itself is damaged. What only Redis 7.2 and later keep
// is left out: when a consumer was last active, and the ids of idempotent producers. An entry that
// was given back to its group is pending with the consumer whose name is empty.
void read_stream(Input& in, Encoding encoding, const Visitor& visit);

// The parts of Encoding::Stream2 after the nodes, for a caller that knows each count in advance.
// The head is followed by the groups. A group is followed by its pending entries, the number of its
// consumers, and the consumers. A consumer is followed by the ids that are pending with it.
void write_stream_head(wire::Writer& out, const StreamPart& head, uint64_t length, StreamId first,
                       uint64_t groups);
void write_stream_group(wire::Writer& out, std::string_view name, const StreamPart& position,
                        uint64_t pending);
void write_stream_pending(wire::Writer& out, const StreamPart& pending);
void write_stream_consumer(wire::Writer& out, std::string_view name, int64_t seen_ms,
                           uint64_t pending);
void write_raw_id(wire::Writer& out, StreamId id);

// Writes Encoding::Stream2, without the number of nodes that the value begins with.
class StreamWriter {
public:
    // Requires: the elements come in their order. The head may be missing. A node that has become
    // full goes to `out`.
    void add(wire::Writer& out, const Element& element);
    // Writes the node that is not full yet, if there is one.
    void end_node(wire::Writer& out);
    // What add() has not written yet.
    void finish(wire::Writer& out) const;
    uint64_t nodes() const { return nodes_; }
    size_t content_bytes() const { return content_bytes_; }

private:
    struct Node {
        StreamId first;
        std::vector<std::string> fields;  // of the first entry
        std::string entries;              // as items of a listpack
        uint64_t size = 0, items = 0;
    };
    struct Consumer {
        int64_t seen_ms = 0;
        std::vector<StreamPart> pending;
    };
    struct Group {
        std::string name;
        StreamPart position;
        std::map<std::string, Consumer> consumers{};
    };

    void add_entry(wire::Writer& out, StreamId id, std::string_view packed);
    void write_node(wire::Writer& out) const;
    static void write_group(wire::Writer& out, const Group& group);

    Node node_;
    uint64_t nodes_ = 0, length_ = 0;
    size_t content_bytes_ = 0;
    StreamId first_, last_;
    std::optional<StreamPart> head_;
    std::vector<Group> groups_;
    std::string consumer_;  // the last one that was added
};

}  // namespace asterias::rdb
