#include "facet/topic_commands/sources.h"

#include "facet/topic/store.h"
#include "facet/topic_commands/requests.h"

namespace asterias::topic_commands {
namespace {

using topic::Table;

std::vector<kv::Pair> cursors_in(topic::Store& store) {
    const std::string first = topic::key_of(Table::Cursor);
    return store.range(first, first + '\xff', kSourcesMax);
}

}  // namespace

kv::Command read_sources() {
    return kv::facet_call(kv::Facet::Topics, std::to_underlying(Call::ReadSources), {Bytes()});
}

kv::Command command_of(const MoveSource& move) {
    return kv::facet_call(kv::Facet::Topics, std::to_underlying(Call::MoveSource),
                          {members::encode(move)});
}

}  // namespace asterias::topic_commands

namespace asterias::kv {

Reply topic_read_source(Run& run) {
    using namespace topic_commands;
    if (run.keys.size() != 1) return Reply::error(kSourceMoved);
    topic::Store store(run);
    Sources found;
    for (const Pair& pair : cursors_in(store))
        if (auto listed =
                store.get_as<topic::Topic>(topic::key_of(Table::Name, pair.key.view().substr(1))))
            found.all.push_back({std::move(*listed), pair.value.str()});
    return Reply::bulk(members::encode(found));
}

Reply topic_move_source(Run& run) {
    using namespace topic_commands;
    const auto move = members::decode<MoveSource>(run.c.values[0]);
    if (!move || run.keys.size() != 1) return Reply::error(kSourceMoved);
    topic::Store store(run);
    const auto listed = store.get_as<topic::Topic>(topic::key_of(Table::Name, move->topic));
    const std::string key = topic::key_of(Table::Cursor, move->topic);
    const auto cursor = store.get(key);
    if (!listed || listed->id != move->topic_id || cursor.value_or(Bytes()).view() != move->from)
        return Reply::error(kSourceMoved);
    if (!cursor && cursors_in(store).size() == kSourcesMax)
        return Reply::error(
            "ERR at most 64 topics keep the changes of keyspaces (topic-sources-max)");
    store.put(key, Bytes::copy(move->to));
    store.finish();
    return Reply::ok();
}

}  // namespace asterias::kv
