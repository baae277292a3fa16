// facet/all/kv_test_store.h: a key-value state that applies what evaluate() says, as a replica
// does.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "core/store/command.h"
#include "core/store/lease.h"
#include "facet/all/evaluate.h"

namespace asterias::kv {

inline std::vector<Bytes> bytes_of_all(const std::vector<std::string>& texts) {
    std::vector<Bytes> all(texts.size());
    std::ranges::transform(texts, all.begin(), [](const auto& text) { return Bytes::copy(text); });
    return all;
}

// Counts the elements that a command reads, and one more for each search.
class CountingView final : public View {
public:
    CountingView(const std::map<Bytes, Bytes>& state, size_t& reads)
        : view_(state), reads_(reads) {}
    std::optional<Bytes> get(const Bytes& key) override {
        ++reads_;
        return view_.get(key);
    }
    std::vector<Pair> range(const Bytes& from, const Bytes& to, size_t limit,
                            Direction direction) override {
        std::vector<Pair> found = view_.range(from, to, limit, direction);
        reads_ += 1 + found.size();
        return found;
    }

private:
    MapView view_;
    size_t& reads_;
};

struct Store {
    std::map<Bytes, Bytes> state;
    uint64_t random = 1;
    int64_t now_ms = 1000;
    uint64_t index = 0;
    uint64_t era = 1;
    Level level = kNewestLevel;
    HybridTime label{1};
    AgreedTime agreed_time{};
    size_t last_reads = 0, last_writes = 0;

    Reply run(const Command& c) {
        const auto keys = keys_read(c);
        std::vector<Record> records(keys.size());
        std::vector<const Record*> found;
        for (size_t i = 0; i < keys.size(); ++i) {
            const auto it = state.find(keys[i]);
            if (it != state.end())
                records[i] = decode_record(excerpt(it->second.view(),
                                                   part_read(c, value_bytes(it->second.view()))))
                                 .value();
            found.push_back(it == state.end() ? nullptr : &records[i]);
        }
        last_reads = 0;
        CountingView view(state, last_reads);
        Context context{now_ms, label, revision_of(LogIndex(++index), 0)};
        context.view = &view;
        context.random = ++random;
        context.era = era;
        context.level = level;
        context.agreed_time = agreed_time;
        auto e = evaluate(c, keys, found, context);
        for (auto& w : e.writes) {
            if (!w.until.empty())
                state.erase(state.lower_bound(w.key), state.lower_bound(w.until));
            else if (w.record.empty())
                state.erase(w.key);
            else
                state[w.key] = w.record;
        }
        last_writes = e.writes.size();
        return e.reply;
    }
    size_t records_in(Space space) const {
        return static_cast<size_t>(std::ranges::count_if(state, [space](const auto& pair) {
            return pair.first[0] == static_cast<uint8_t>(space);
        }));
    }
    // The following five are for the keyspace of a facet. This one returns the first byte of the
    // own key of each element.
    std::string tables() const {
        std::string all;
        for (const auto& [key, value] : state)
            if (is_element(key.view()) && key.size() > kElementPrefixBytes)
                all += key.view()[kElementPrefixBytes];
        return all;
    }
    template <typename Head>
    Head head() const {
        const auto found = state.find(data_key({}, kFacetDatabase, kFacetKey.view()));
        if (found == state.end()) return {};
        const Bytes value = decode_record(found->second).value().value;
        return members::decode<Head>(value.suffix(kCollectionHeadBytes)).value();
    }
    void set_head(const auto& head) {
        Bytes& stored = state.at(data_key({}, kFacetDatabase, kFacetKey.view()));
        Record record = decode_record(stored).value();
        record.value = Bytes::copy(record.value.str().substr(0, kCollectionHeadBytes) +
                                   members::encode(head).str());
        stored = encode(record);
    }
    // Changes the commit time of the head, as a restore from a backup does.
    void restore_head(HybridTime commit_time) {
        Bytes& stored = state.at(data_key({}, kFacetDatabase, kFacetKey.view()));
        Record record = decode_record(stored).value();
        record.commit_time = commit_time;
        stored = encode(record);
    }
    bool has_timer(std::string_view name) const {
        return state.contains(data_key({}, kLeaseDatabase, name));
    }
    // Lets time pass, and runs the timer whenever the head has asked for it. Returns how often.
    template <typename Head>
    size_t pass(int64_t ms, Facet facet, std::string_view timer) {
        size_t calls = 0;
        const int64_t end_ms = now_ms + ms;
        for (Head now = head<Head>(); now.armed_ms; now = head<Head>(), ++calls) {
            const int64_t due_ms = now.wall_ms + now.armed_ms - now.now_ms;
            if (due_ms > end_ms) break;
            now_ms = std::max(now_ms, due_ms);
            run(timer_command(facet, Bytes::copy(timer)));
        }
        now_ms = end_ms;
        return calls;
    }

    static Command make(Op op, std::vector<std::string> keys, std::vector<std::string> values = {},
                        uint16_t flags = 0, int64_t number = 0, int64_t number2 = 0) {
        Command c;
        c.op = op;
        c.flags = flags;
        c.number = number;
        c.number2 = number2;
        c.keys = bytes_of_all(keys);
        c.values = bytes_of_all(values);
        return c;
    }
    static Command batch(std::vector<Command> commands) {
        Command c;
        c.op = Op::Batch;
        c.batch = std::move(commands);
        return c;
    }
};

inline std::string bracketed(const std::vector<std::string>& items) {
    std::string text;
    for (const std::string& item : items)
        text += (text.empty() ? "" : ", ") + item;
    return "[" + text + "]";
}

// As redis-cli without a terminal shows it: "OK", "(nil)", "3", "text", "[1, 2]", "(error) ...".
inline std::string shown(const Reply& reply) {
    switch (reply.kind) {
        case Reply::Kind::Ok:
            return "OK";
        case Reply::Kind::Nil:
        case Reply::Kind::NilArray:
            return "(nil)";
        case Reply::Kind::Integer:
        case Reply::Kind::Boolean:
            return std::to_string(reply.integer);
        case Reply::Kind::Error:
            return "(error) " + reply.text.str();
        case Reply::Kind::Bulk:
        case Reply::Kind::Status:
        case Reply::Kind::Double:
        case Reply::Kind::BigNumber:
        case Reply::Kind::Verbatim:
            return reply.text.str();
        case Reply::Kind::Array:
        case Reply::Kind::Map:
        case Reply::Kind::Named:
        case Reply::Kind::Set:
        case Reply::Kind::Pairs:
            break;
    }
    std::string text;
    for (const auto& item : reply.items)
        text += (text.empty() ? "" : ", ") + shown(item);
    return "[" + text + "]";
}

}  // namespace asterias::kv
