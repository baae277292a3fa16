// facet/ap/copy_test_bench.h: one copy on a map, with commands as a client types them.
#pragma once

#include <ranges>

#include "base/check.h"
#include "core/dynamo/versions.h"
#include "facet/all/kv_test_store.h"
#include "facet/all/translate.h"
#include "facet/ap/request_batch.h"
#include "facet/ap/rules.h"

namespace asterias::ap {

// Nothing if the words are no command on keys.
inline std::optional<kv::Translated> translated(std::string_view line) {
    resp::Request words;
    for (const auto word : std::views::split(line, ' '))
        words.push_back(Bytes::copy(std::string_view(word)));
    if (words.empty()) return std::nullopt;
    const auto resolved = resp::resolve_command(words);
    const auto* spec = std::get_if<const resp::CommandSpec*>(&resolved);
    if (!spec || (*spec)->by != resp::CommandClass::Keyed) return std::nullopt;
    auto made = kv::translate(**spec, words, 0, {kv::kKeyBytesMax, kv::kValueBytesMax, 16});
    auto* command = std::get_if<kv::Translated>(&made);
    return command ? std::optional(std::move(*command)) : std::nullopt;
}

struct TestCopy {
    explicit TestCopy(uint64_t number) { store.random = number << 32; }

    Report ask(const Order& order) {
        store.label = crdt::label_of(WallTime{store.now_ms * 1000});
        const Call call = order.verb < Verb::Write ? Call::Read : Call::Shrink;
        const kv::Reply reply = store.run(call_of(call, {}, {members::encode(order)}));
        CHECK(reply.items.size() == 1, "a call has a report for its order");
        return members::decode<Report>(reply.items[0].text).value();
    }

    // Adds the cells that a write has changed to `changes`.
    kv::Reply run(const kv::Command& command) {
        if (const auto refusal = refusal_of(command)) return *refusal;
        Order order{command.is_write() ? Verb::Write : Verb::Read, {encode(command)}};
        order.rules = rules;
        order.rules.has_read = has_read;
        order.is_minority = is_minority;
        for (;; order.from = last.next) {
            last = ask(order);
            if (!last.items.empty()) changes.push_back(last.items);
            if (last.stop == Stop::Unsynced) return kv::Reply::status("UNSYNCED");
            if (last.stop == Stop::Unread) return kv::Reply::status("UNREAD");
            if (last.replies.empty() && order.verb == Verb::Read)
                ask({.verb = Verb::Sweep,
                     .items = {{key_id(command.database, main_of(command).keys[0].view())}}});
            if (last.replies.empty()) continue;
            wire::Reader in(last.replies[0]);
            return kv::decode_reply(in);
        }
    }
    kv::Reply run(std::string_view line) { return run(translated(line).value().command); }
    std::string say(std::string_view line) { return kv::shown(run(line)); }

    void merge(const std::vector<Item>& cells) { ask({.verb = Verb::Merge, .items = cells}); }
    void sweep() {
        while (ask({.verb = Verb::Sweep}).stop == Stop::More) {
        }
    }

    // As if all owners had agreed.
    void end_expired_keys() {
        for (Order order{.verb = Verb::Sweep}; !(order.items = list(Verb::Expired)).empty();)
            ask(order);
    }

    // All that an order on all segments lists.
    std::vector<Item> list(Verb verb) {
        std::vector<Item> all;
        Order order{.verb = verb, .mask = Mask::of([](size_t) { return true; }).bytes()};
        for (bool has_more = true; has_more;) {
            const Report page = ask(order);
            all.insert(all.end(), page.items.begin(), page.items.end());
            has_more = page.stop == Stop::More;
            order.from = page.next;
        }
        return all;
    }
    std::vector<std::vector<Item>> pages() {
        std::vector<std::vector<Item>> pages;
        for (Order fetch{.verb = Verb::Fetch, .items = list(Verb::Keys)}; !fetch.items.empty();) {
            const Report page = ask(fetch);
            pages.push_back(page.items);
            fetch.items.erase(fetch.items.begin(),
                              fetch.items.begin() + static_cast<ptrdiff_t>(page.number));
            fetch.from = page.next;
        }
        return pages;
    }
    void take_all_of(TestCopy& other) {
        for (const auto& page : other.pages())
            merge(page);
    }
    void drop(std::vector<Item> cells) {
        for (Item& cell : cells)
            cell.mark = digest_of(cell.id, cell.state);
        ask({.verb = Verb::Drop, .items = std::move(cells)});
    }
    uint64_t root() {
        uint64_t sum = 0;
        for (const Item& branch : list(Verb::Branches))
            sum += branch.mark;
        return sum;
    }

    kv::Store store;
    Rules rules;
    bool has_read = true, is_minority = false;
    Report last;
    std::vector<std::vector<Item>> changes;
};

}  // namespace asterias::ap
