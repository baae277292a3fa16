#include "facet/topic_commands/sources.h"

#include "core/collection/facet_store.h"
#include "core/store/command.h"
#include "facet/topic/store.h"
#include "facet/topic_commands/requests.h"

namespace asterias::topic_commands {
namespace {

using topic::Table;

struct ReadSources {
    WIRE_FIELDS()
};

std::vector<kv::Pair> cursors_in(topic::Store& store) {
    const std::string first = topic::key_of(Table::Cursor);
    return store.range(first, first + '\xff', kSourcesMax);
}

Sources list_sources(topic::Store& store, const ReadSources&) {
    Sources found;
    for (const kv::Pair& pair : cursors_in(store)) {
        const auto listed =
            store.get_as<topic::Listed>(topic::key_of(Table::Name, pair.key.view().substr(1)));
        if (!listed) continue;
        found.all.push_back({listed->topic, pair.value.str()});
        found.stripings.push_back(listed->topic.striping);
        found.inherited.push_back(listed->topic.inherited);
    }
    return found;
}

kv::Reply move_source(topic::Store& store, const MoveSource& move) {
    const auto listed = store.get_as<topic::Topic>(topic::key_of(Table::Name, move.topic));
    const std::string key = topic::key_of(Table::Cursor, move.topic);
    const auto cursor = store.get(key);
    if (!listed || listed->id != move.topic_id || cursor.value_or(Bytes()).view() != move.from)
        return kv::Reply::error(kSourceMoved);
    if (!cursor && cursors_in(store).size() == kSourcesMax)
        return kv::Reply::error(
            "ERR at most 64 topics keep the changes of keyspaces (topic-sources-max)");
    store.put(key, Bytes::copy(move.to));
    return kv::Reply::ok();
}

}  // namespace

void Sources::after_decoding() {
    for (size_t i = 0; i < std::min(stripings.size(), all.size()); ++i)
        all[i].topic.striping = std::move(stripings[i]);
    for (size_t i = 0; i < std::min(inherited.size(), all.size()); ++i)
        all[i].topic.inherited = std::move(inherited[i]);
}

kv::Command read_sources() {
    return kv::typed_call(kv::Facet::Topics, Call::ReadSources, ReadSources());
}

kv::Command command_of(const MoveSource& move) {
    return kv::typed_call(kv::Facet::Topics, Call::MoveSource, move);
}

}  // namespace asterias::topic_commands

namespace asterias::kv {

#define ROWS_OF "facet/topic_commands/commands.def"
#define HANDLER(name, handler) \
    Reply name(Run& run) { return evaluate_call(run, topic_commands::handler); }
#include "facet/all/commands.def"

}  // namespace asterias::kv
