// A stream in RDB begins with the number of its nodes. So its entries are read twice: the first
// pass only counts the nodes, and the second pass forms the same nodes and writes them.
#include "base/check.h"
#include "facet/rdb/pages.h"
#include "facet/stream/group.h"
#include "wire/rdb/output.h"
#include "wire/rdb/stream.h"

namespace asterias::kv {
namespace {

class StreamPage {
public:
    StreamPage(Run& run, ValuePlace& place, wire::Writer& out)
        : stream_(run, 0), place_(place), out_(out) {}

    void write() {
        if (place_.part == Start) return count_nodes();
        if (place_.part == Nodes) return write_nodes();
        if (place_.part == Group) return begin_group();
        auto group = ConsumerGroup::find(stream_, Bytes::copy(place_.group));
        CHECK(group.has_value(), "a frozen stream keeps its groups");
        if (place_.part == Pending) return write_pending(*group);
        if (place_.part == Consumer) return begin_consumer(*group);
        if (place_.part == Returned) return write_ids(group->returned(), Owned);
        const auto owner = group->find_consumer(Bytes::copy(place_.consumer));
        owner ? write_ids(owner->pending, Consumer) : go_to(Consumer);
        if (place_.part == Consumer) place_.consumer.push_back('\0');
    }

private:
    using enum ValuePlace::Part;
    static constexpr size_t kPageItems = 500;

    IdRange rest() const { return {.first = {place_.id_ms, place_.id_sequence}}; }
    void go_to(ValuePlace::Part part) {
        place_.part = part;
        place_.id_ms = place_.id_sequence = 0;
    }
    // Returns false if the page is full. The next page then begins with this id.
    bool has_room(StreamId id, size_t bytes = 0) {
        is_full_ = items_++ == kPageItems || bytes >= kRdbPageBytes;
        place_.id_ms = id.ms;
        place_.id_sequence = id.sequence;
        return !is_full_;
    }

    // Returns the number of nodes.
    uint64_t add_entries(wire::Writer& out) {
        rdb::StreamWriter nodes;
        stream_.visit(rest(), Direction::Up, kPageItems + 1, [&](const Entry& entry) {
            if (!has_room(entry.id, nodes.content_bytes())) return false;
            nodes.add(out, {.value = entry.fields.view(), .stream = {.id = entry.id}});
            return true;
        });
        nodes.end_node(out);
        return nodes.nodes();
    }

    void count_nodes() {
        wire::Writer ignored;
        place_.count += add_entries(ignored);
        if (is_full_) return;
        rdb::write_length(out_, place_.count);
        go_to(Nodes);
    }

    void write_nodes() {
        add_entries(out_);
        if (is_full_) return;
        const Stream::Head& head = stream_.head;
        rdb::write_stream_head(
            out_, {.id = head.last_id, .max_deleted = head.max_deleted, .count = head.added},
            stream_.size(), stream_.edge_id(Direction::Up), head.groups);
        go_to(Group);
    }

    void begin_group() {
        go_to(End);
        const auto begin = [this](const ConsumerGroup& group) {
            rdb::write_stream_group(out_, group.name().view(),
                                    {.id = group.last_id, .count = group.entries_read},
                                    group.pending().size());
            place_.group = group.name().str();
            go_to(Pending);
            return false;
        };
        ConsumerGroup::visit_all(stream_, begin, place_.group);
    }

    // Redis before 8.8 needs a consumer for each pending entry. So the entries that were returned
    // to the group go to the consumer whose name is empty.
    void write_pending(const ConsumerGroup& group) {
        group.visit_deliveries(rest(), nullptr, [this](const Delivery& delivery) {
            if (!has_room(delivery.id)) return false;
            rdb::write_stream_pending(
                out_, {.id = delivery.id, .count = delivery.count, .time_ms = delivery.at_ms});
            return true;
        });
        if (is_full_) return;
        place_.consumer.clear();
        const uint64_t returned = group.returned().size();
        const auto nameless = group.find_consumer({});
        rdb::write_length(out_, group.consumers() + (returned > 0 && !nameless ? 1 : 0));
        go_to(returned > 0 ? Returned : Consumer);
        if (returned == 0) return;
        rdb::write_stream_consumer(out_, "", nameless ? nameless->seen_ms : 0,
                                   returned + (nameless ? nameless->pending.size() : 0));
    }

    void begin_consumer(const ConsumerGroup& group) {
        const auto begin = [this](const kv::Consumer& consumer) {
            rdb::write_stream_consumer(out_, consumer.name.view(), consumer.seen_ms,
                                       consumer.pending.size());
            place_.consumer = consumer.name.str();
            go_to(Owned);
            return false;
        };
        group.visit_consumers(begin, place_.consumer);
        if (place_.part == Owned) return;
        place_.group.push_back('\0');
        go_to(Group);
    }

    void write_ids(const IdSet& ids, ValuePlace::Part next) {
        ids.visit(rest(), [this](StreamId id, const Bytes&) {
            if (has_room(id)) rdb::write_raw_id(out_, id);
            return !is_full_;
        });
        if (!is_full_) go_to(next);
    }

    Stream stream_;
    ValuePlace& place_;
    wire::Writer& out_;
    size_t items_ = 0;
    bool is_full_ = false;
};

}  // namespace

void write_stream_page(Run& run, ValuePlace& place, wire::Writer& out) {
    StreamPage(run, place, out).write();
}

}  // namespace asterias::kv
