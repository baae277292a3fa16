// facet/names/store.h: the collection of the keyspace @names during one command
// (docs/internals/formats/names.md).
// 1. Each change has the next revision, and an entry lies under the revision of its last change.
//    So one range holds all that a copy has missed.
// 2. A removal leaves an entry, too. As many of these are kept as there are live entries, because
//    a copy that has missed more loses nothing by reading everything again.
// 3. An instance with a lease that was restored from a backup is void: no copy receives it, and
//    sweep() removes it.
#pragma once

#include "core/collection/facet_store.h"
#include "facet/names/entry.h"
#include "facet/names/limits.def"
#include "facet/names/path.h"

namespace asterias::names {

class Store : public kv::FacetStore {
public:
    explicit Store(kv::Run& run);
    // Behind the last change.
    void finish();

    // It may be void.
    std::optional<Instance> instance(std::string_view id);
    bool is_void(const Instance& one) const { return one.ttl_ms && one.revision <= void_through_; }
    // Its link lasts until the next call.
    Meaning meaning(std::string_view name);
    Page page_after(uint64_t revision);

    // Empty if there is no such rule.
    std::string rule(std::string_view key);
    // The rules whose keys begin with `prefix` and come after `after`.
    std::vector<Rule> rules(const std::string& prefix, std::string_view after, size_t limit);
    // In these two, `old` is what rule() has returned. Requires: the rule differs from it.
    bool has_room(const Rule& rule, std::string_view old) const;
    void set_rule(const Rule& rule, std::string_view old);

    // `old` is the stored instance with that ID, or null.
    bool has_room(const Instance& one, const Instance* old) const;
    bool has_room_for_link() const;
    void put(Instance one, const Instance* old);
    using FacetStore::put;
    // Also ends its lease.
    void remove(const Instance& one);
    using FacetStore::remove;
    // An empty target removes the link. Requires: that changes something.
    void set_link(const Link& link);
    // Removes some void instances. Its timer runs until none is left.
    void sweep();

private:
    // The first byte of an element's own key.
    enum class Kind : char {
        Change = 'c',    // by revision: an entry
        Instance = 'i',  // by ID: its revision
        Link = 'l',      // by name: its revision and target
        Rule = 'p',      // by key: its revision
        Removal = 'r',   // by number: its revision
        Service = 's',   // by name: how many instances it has
    };
    uint64_t number_at(std::string_view key);  // 0 if there is none
    void set_number(std::string_view key, uint64_t number);
    std::vector<kv::Pair> changes(uint64_t after, uint64_t through, size_t limit);
    std::string rule_at(uint64_t revision);
    void begin_change();
    void count_in(std::string_view service, int change);
    void add_removal(Bytes entry);

    uint64_t lineage_ = 0, revision_ = 0, horizon_ = 0;
    uint64_t entries_ = 0, bytes_ = 0;  // that are live
    uint64_t removals_ = 0, forgotten_ = 0;
    uint64_t void_through_ = 0, swept_through_ = 0;
    bool is_restored_ = false, is_changed_ = false;
    Bytes last_link_;
};

}  // namespace asterias::names
