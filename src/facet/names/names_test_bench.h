// facet/names/names_test_bench.h: a store of names, and a copy that follows it as a node does.
#pragma once

#include <ranges>

#include "facet/all/kv_test_store.h"
#include "facet/names/search.h"

namespace asterias::names {

// A tilde in a word stands for a blank.
inline std::vector<Bytes> words_of(std::string_view line) {
    std::vector<Bytes> words;
    for (const auto part : std::views::split(line, ' ')) {
        std::string word{std::string_view(part)};
        std::ranges::replace(word, '~', ' ');
        words.push_back(Bytes::copy(word));
    }
    return words;
}

struct Bench {
    kv::Store store;
    Directory directory;
    uint64_t revision = 0, lineage = 0, rounds = 0;

    kv::Reply run(Call call, std::string_view line) {
        return store.run(command_of(call, words_of(line)));
    }
    Page page_after(uint64_t after) {
        return decode_page(run(Call::Changes, std::to_string(after)).text).value();
    }
    void catch_up() {
        Page page = page_after(revision);
        const bool reads_all = page.lineage != lineage || page.horizon > revision;
        if (reads_all) {
            ++rounds;
            directory.begin_round();
            page = page_after(0);
        }
        for (;; page = page_after(revision)) {
            for (const Bytes& entry : page.entries)
                directory.apply(decode_entry(entry).value());
            revision = page.through;
            if (revision == page.latest) break;
        }
        lineage = page.lineage;
        if (reads_all)
            for (Entry& gone : directory.leftovers())
                directory.apply(std::move(gone));
    }
    kv::Reply search(Call call, std::string_view line) const {
        const auto read = read_search(call, words_of(line));
        if (!read) return kv::Reply::error("ERR");
        const Searching asked{directory, *read};
        if (call == Call::Watch) return watch_instances(asked).reply;
        return call == Call::List ? list_services(asked) : find_instances(asked);
    }
};

}  // namespace asterias::names
