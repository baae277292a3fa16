// The calls on certificates. The leader of @names evaluates them.
#include "core/collection/facet_store.h"
#include "facet/certificate/calls.h"
#include "facet/certificate/records.h"
#include "facet/names/store.h"

namespace asterias::certificate {
namespace {

constexpr size_t kPageRecords = 16;

// A full store takes such a change, which is small, because the pauses between attempts need it.
bool is_progress(const Swap& change) {
    if (change.key == kAccountKey || change.expected.empty()) return false;
    const auto before = members::decode<Certificate>(Bytes::copy(change.expected));
    const auto after = members::decode<Certificate>(Bytes::copy(change.text));
    return before && after && differ_in_progress(*before, *after);
}

kv::Reply swap_record(names::Store& store, const Swap& change) {
    if (!change.key.starts_with(kPrefix) && change.key != kAccountKey)
        return kv::Reply::error(kv::kSyntaxError);
    const std::string old = store.rule(change.key);
    if (old != change.expected) return kv::Reply::number(0);
    const names::Rule rule{change.key, change.text};
    if (rule.text.size() > old.size() && !store.has_room(rule, old) && !is_progress(change))
        return kv::Reply::error(
            "OOM nothing was done: the names, rules and certificates would take more than 512 MiB "
            "of the memory of each node (names-bytes-max). Remove some of them");
    if (old != rule.text) store.set_rule(rule, old);
    return kv::Reply::number(1);
}

kv::Page<Stored> read_records(names::Store& store, const Read& asked) {
    if (!asked.wants_page) return {.items = {{asked.key, store.rule(asked.key)}}};
    kv::Page<Stored> page;
    for (names::Rule& rule : store.rules(std::string(kPrefix), asked.key, kPageRecords))
        page.items.push_back({std::move(rule.key), std::move(rule.text)});
    page.has_more = page.items.size() == kPageRecords;
    return page;
}

}  // namespace
}  // namespace asterias::certificate

namespace asterias::kv {

#define ROWS_OF "facet/certificate/commands.def"
#define HANDLER(name, handler) \
    Reply name(Run& run) { return evaluate_call(run, certificate::handler); }
#include "facet/all/commands.def"

}  // namespace asterias::kv
