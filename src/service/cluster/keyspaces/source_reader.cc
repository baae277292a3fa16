#include "service/cluster/keyspaces/source_reader.h"

#include "core/catalogue/changes.h"
#include "core/store/fence.h"
#include "core/store/items.h"

namespace asterias::node {
namespace {

constexpr port::ScanLimit kSourceStep{.entries = 128, .bytes = 64 * 1024};
constexpr size_t kRecordCost = 32, kSeekCost = 512;     // in bytes
constexpr uint64_t kSourceBytesMost = 8 * 1024 * 1024;  // and one record or entry more

class RecordReader {
public:
    RecordReader(port::EngineSnapshot& view, const SliceOf& what, catalogue::MoveCursor at)
        : view_(view),
          what_(what),
          keyspace_(catalogue::keyspace_of(what.group)),
          at_(std::move(at)) {}

    Result<Slice> read() {
        TRY(read_elements());
        TRY(read_keys(kv::data_prefix(keyspace_)));
        TRY(read_keys(kv::marks_prefix(keyspace_)));
        TRY(read_keys(kv::request_key(keyspace_, "")));
        if (is_full()) slice_.next = catalogue::encode(at_);
        return std::move(slice_);
    }

private:
    bool is_full() const {
        return bytes_ >= std::clamp<uint64_t>(what_.bytes, 1, kSourceBytesMost);
    }
    void add(const port::KeyValue& record) {
        bytes_ += kRecordCost + record.key.size() + record.value.size();
        slice_.pairs.push_back(record);
    }
    Result<std::vector<port::KeyValue>> scan(const Bytes& from, const Bytes& end) {
        bytes_ += kSeekCost;
        return view_.scan(from.view(), end.view(), kSourceStep);
    }

    Result<> read_keys(const Bytes& prefix) {
        const Bytes end = kv::after_prefix(prefix);
        const bool is_data = prefix[0] == static_cast<uint8_t>(kv::Space::Data);
        while (!is_full() && at_.key < end) {
            const auto found = TRY(scan(std::max(at_.key, prefix), end));
            bool is_read = true;
            for (const port::KeyValue& record : found) {
                is_read = !is_data || what_.name.empty() ||
                          catalogue::is_of(keyspace_, what_.name, record.key);
                if (!is_read) {
                    at_.key = catalogue::seek(keyspace_, what_.name, record.key).value_or(end);
                    break;
                }
                TRY(read_key(record, is_data ? kv::collection_of(record.value.view()) : ""));
                if (is_full()) return {};
            }
            if (is_read && !kSourceStep.reached_by(found)) at_.key = end;
        }
        return {};
    }

    Result<> read_key(const port::KeyValue& record, std::string_view collection) {
        add(record);
        at_.key = collection.empty() ? kv::next_key(record.key) : record.key;
        if (collection.empty()) return {};
        at_.element = kv::element_prefix(kv::element_spaces().front(), record.key, collection);
        return read_elements();
    }

    // The root comes first, since it says where the elements go.
    Result<> read_elements() {
        if (at_.element.empty()) return {};
        const Bytes id = at_.element.slice(kv::kDataPrefixBytes, kv::kCollectionIdBytes);
        const Bytes root = kv::element_prefix(kv::Space::Elements, at_.key, id.view());
        slice_.pairs.push_back({root, kv::root_of(at_.key)});
        for (const kv::Space space : kv::element_spaces()) {
            const Bytes prefix = kv::element_prefix(space, at_.key, id.view());
            const Bytes end = kv::after_prefix(prefix);
            at_.element = std::max(at_.element, kv::next_key(prefix));
            while (at_.element < end) {
                if (is_full()) return {};
                const auto found = TRY(scan(at_.element, end));
                for (const port::KeyValue& element : found)
                    add(element);
                if (!kSourceStep.reached_by(found)) break;
                at_.element = kv::next_key(found.back().key);
            }
        }
        at_.key = kv::next_key(at_.key);
        at_.element = {};
        return {};
    }

    port::EngineSnapshot& view_;
    const SliceOf& what_;
    const KeyspaceId keyspace_;
    catalogue::MoveCursor at_;
    Slice slice_;
    uint64_t bytes_ = 0;
};

Result<Slice> read_changes(port::EngineSnapshot& view, const SliceOf& what,
                           catalogue::MoveCursor at) {
    const KeyspaceId keyspace = catalogue::keyspace_of(what.group);
    const port::ScanLimit limit{.bytes = std::clamp<uint64_t>(what.bytes, 1, kSourceBytesMost)};
    Slice slice{TRY(view.scan(catalogue::change_key(keyspace, at.next).view(),
                              kv::after_prefix(catalogue::changes_prefix(keyspace)).view(), limit)),
                {}};
    if (limit.reached_by(slice.pairs)) {
        at.next = catalogue::entry_of_change(slice.pairs.back().key).next();
        slice.next = catalogue::encode(at);
    }
    return slice;
}

}  // namespace

Result<Slice> read_source(port::EngineSnapshot& view, const SliceOf& what) {
    const catalogue::MoveCursor at = TRY(catalogue::decode_move_cursor(what.from));
    const auto stored = TRY(view.get(catalogue::boundary_key(what.group).view()));
    if (!stored || TRY(catalogue::decode_boundary(*stored)).tracked_since != at.since)
        return fail(Errc::Conflict, "the keys of this group are no longer being moved");
    if (what.part == SliceOf::Part::Changes) return read_changes(view, what, at);
    return RecordReader(view, what, at).read();
}

}  // namespace asterias::node
