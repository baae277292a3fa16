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

// Writes Encoding::Stream2, without the number of nodes that the value begins with.
class StreamWriter {
public:
    // Requires: the elements come in their order. The head may be missing. A node that has become
    // full goes to `out`.
    void add(wire::Writer& out, const Element& element);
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
