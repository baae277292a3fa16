// facet/topic/topic_test_bench.h: a test fixture with the topic list, log groups and timers.
#pragma once

#include "core/store/lease.h"
#include "facet/all/kv_test_store.h"
#include "facet/topic/records.h"

namespace asterias::topic {

// The methods of Bench address partition 0 of the topic "t".
struct Bench {
    std::map<kv::Facet, kv::Store> stores;
    int64_t now_ms = 1'000'000;
    const Partition own{"t", 0};
    const kv::Facet group = group_of(own.topic, {}, own.index);
    std::optional<Topic> topic;
    uint64_t last_id = 0;

    kv::Reply run(const kv::Command& command) {
        kv::Store& store = stores[command.facet];
        store.now_ms = now_ms;
        return store.run(command);
    }
    std::optional<std::string> change(const Change& change) {
        for (const kv::Command& part : command_of(change).batch)
            if (const kv::Reply reply = run(part); const auto* error = error_in(reply))
                return error->text.str();
        topic = change.after;
        return std::nullopt;
    }
    // Applies the settings, and creates the topic if it does not exist.
    void configure(const Settings& given) {
        Topic next = topic ? *topic : Topic{.name = own.topic, .id = ++last_id};
        for (const Setting& one : given)
            set(next.settings, one.name, one.value).value();
        change({topic, next});
    }

    Position ask(const auto& request) {
        return kv::answer_in<Positions>(run(command_of(group, request))).value().partitions.at(0);
    }
    Position append(const std::vector<records::Record>& all,
                    const records::BuildOptions& options = {}) {
        return ask(Append{{{own, records::build(all, options)}}});
    }
    Position look(int64_t time = -1) { return ask(Look{{{own, time}}}); }
    Fetched::Item fetch(int64_t offset, bool reads_committed = true,
                        uint64_t bytes_max = kFetchBytesMax) {
        const Fetch request{{{own, offset, bytes_max}}, kFetchBytesMax, reads_committed};
        return kv::answer_in<Fetched>(run(command_of(group, request))).value().partitions.at(0);
    }
    // Returns all records from `offset` on, and advances `offset` to where a consumer would wait.
    std::vector<records::Record> consume_from(int64_t& offset, uint64_t bytes_max = kFetchBytesMax,
                                              size_t count_max = SIZE_MAX) {
        std::vector<records::Record> all;
        for (;;) {
            const Consumed got = consume(fetch(offset, true, bytes_max), offset, count_max).value();
            all.insert(all.end(), got.records.begin(), got.records.end());
            if (std::exchange(offset, got.next) == got.next) return all;
        }
    }
    // Formats the records as "offset:key=value", leaving out "=value" for a tombstone.
    std::string shown() {
        std::string text;
        int64_t offset = look().start;
        for (const records::Record& record : consume_from(offset))
            text += (text.empty() ? "" : " ") + std::to_string(record.offset) + ":" +
                    record.key.value_or(Bytes()).str() +
                    (record.value ? "=" + record.value->str() : "");
        return text;
    }

    // Advances the clock, and fires the timers that the store has set. Returns how many fired.
    size_t pass(int64_t ms) {
        const int64_t end_ms = now_ms + ms;
        for (size_t calls = 0;; ++calls) {
            note_timers();
            const auto first = std::ranges::min_element(
                timers_, {}, [](const auto& one) { return one.second.due_ms; });
            if (first == timers_.end() || first->second.due_ms > end_ms) {
                now_ms = end_ms;
                return calls;
            }
            now_ms = first->second.due_ms;
            run(kv::timer_command(group, first->first.suffix(kv::kDataPrefixBytes)));
        }
    }
    // Returns one letter per stored record: its Table, or its Part if the table is Small.
    std::string tables() {
        constexpr size_t kPartAt = 11;
        std::string all;
        for (const auto& [key, value] : stores[group].state)
            if (kv::is_element(key.view()) && key.size() > kv::kElementPrefixBytes) {
                const std::string_view rest = key.view().substr(kv::kElementPrefixBytes);
                all += rest[rest[0] == std::to_underlying(Table::Small) ? kPartAt : 0];
            }
        return all;
    }

private:
    struct Timer {
        Bytes stored;
        int64_t due_ms = 0;
    };
    // The clock does not advance between calls, so any new lease started at now_ms.
    void note_timers() {
        const Bytes prefix = kv::database_prefix({}, kv::kLeaseDatabase);
        const auto& state = stores[group].state;
        std::erase_if(timers_, [&state](const auto& one) { return !state.contains(one.first); });
        for (auto at = state.lower_bound(prefix);
             at != state.end() && at->first.view().starts_with(prefix.view()); ++at)
            if (Timer& timer = timers_[at->first]; timer.stored != at->second)
                timer = {
                    at->second,
                    now_ms + kv::decode_lease_timer(kv::decode_record(at->second)->value)->ttl_ms};
    }

    std::map<Bytes, Timer> timers_;
};

inline records::Record keyed(std::string_view key, std::optional<std::string_view> value,
                             int64_t timestamp = 0) {
    return {0, timestamp, Bytes::copy(key),
            value.transform([](std::string_view text) { return Bytes::copy(text); })};
}

}  // namespace asterias::topic
