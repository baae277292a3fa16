#include "tool/follow/shards.h"

#include <ranges>

#include "base/ascii.h"
#include "base/text.h"
#include "client/console/text.h"
#include "wire/rdb/format.h"

namespace asterias::app::follow {
namespace {

std::vector<std::string_view> pieces_of(std::string_view text, char separator) {
    std::vector<std::string_view> pieces;
    for (const auto piece : std::views::split(text, separator))
        pieces.emplace_back(piece);
    return pieces;
}

// IP:PORT[@BUS_PORT[,HOSTNAME]]. An IPv6 address has no brackets here.
port::Address node_address(std::string_view text, bool prefers_name) {
    const auto pieces = pieces_of(text, ',');
    text = text.substr(0, text.find_first_of("@,"));
    const size_t colon = text.rfind(':');
    const bool is_named = prefers_name && pieces.size() > 1 && !pieces[1].empty();
    return {std::string(is_named ? pieces[1] : text.substr(0, colon)),
            to_number<uint16_t>(text.substr(colon + 1)).value_or(0)};
}

// SLOT, FIRST-LAST, or [SLOT->-NODE] and [SLOT-<-NODE] for a slot that is moving.
bool add_slots(Shard& shard, std::string_view text) {
    const size_t dash = text.find('-');
    if (text.starts_with('[')) {
        shard.moving = text.substr(1, dash - 1);
        return true;
    }
    const auto first = to_number(text.substr(0, dash)), last = to_number(text.substr(dash + 1));
    if (!first || !last || *first > *last || *last >= kv::kSlots) return false;
    for (uint64_t slot = *first; slot <= *last; ++slot)
        shard.slots.set(slot);
    return true;
}

size_t first_slot(const Shard& shard) {
    size_t slot = 0;
    while (!shard.slots[slot])
        ++slot;
    return slot;
}

}  // namespace

std::unexpected<Error> slots_moved(const std::string& sign) {
    return fail(kSlotsMoved, "the slots of the Redis Cluster are changing: " + sign +
                                 ". Let the resharding end, or close it with redis-cli --cluster "
                                 "fix, and run the command again");
}

Result<> Shard::check_has(std::string_view key) const {
    if (has(key)) return {};
    return slots_moved(primary.describe() + " has the key " + cut(shown(key), 200) +
                       " of another shard");
}

Result<NodeList> NodeList::parse(std::string_view text, const port::Address& asked,
                                 bool prefers_names) {
    constexpr size_t kAddress = 1, kFlags = 2, kEpoch = 6, kFirstSlots = 8;
    NodeList list;
    std::multimap<size_t, Shard> ordered;
    for (std::string_view line : pieces_of(text, '\n')) {
        line = line.substr(0, line.find_last_not_of(" \r") + 1);
        if (line.empty()) continue;
        const auto words = pieces_of(line, ' ');
        Shard shard;
        if (words.size() < kFirstSlots ||
            !std::ranges::all_of(words | std::views::drop(kFirstSlots),
                                 [&shard](auto word) { return add_slots(shard, word); }))
            return fail(Errc::Corrupt, "CLUSTER NODES at " + asked.describe() +
                                           " has an unknown line: " + cut(shown(line), 200));
        shard.is_myself = words[kFlags].contains("myself");
        shard.epoch = words[kEpoch];
        shard.primary = node_address(words[kAddress], prefers_names);
        // A node learns its own address from the other nodes.
        if (shard.is_myself && shard.primary.host.empty()) shard.primary = asked;
        list.nodes.push_back(shard.primary);
        if (shard.slots.any()) ordered.emplace(first_slot(shard), shard);
    }
    std::ranges::copy(ordered | std::views::values, std::back_inserter(list.shards));
    // The only primary may be behind a tunnel, where its own address is of no use.
    if (list.shards.size() == 1 && list.shards[0].is_myself) list.shards[0].primary = asked;
    return list;
}

Result<Shards> Shards::of(Source named) {
    TRY(named.learn_mode());
    Shard whole{.primary = named.address()};
    whole.slots.set();
    Shards shards(std::move(named), {{whole}, {whole.primary}});
    if (shards.is_cluster()) shards.list_ = TRY(shards.agreed_list());
    return shards;
}

size_t Shards::index_of(std::string_view key) const {
    const auto has_key = [slot = kv::slot_of(key)](const Shard& one) { return one.slots[slot]; };
    return std::ranges::find_if(list_.shards, has_key) - list_.shards.begin();
}

std::string Shards::division() const {
    uint64_t checksum = 0;
    for (const Shard& shard : list_.shards)
        checksum = rdb::crc64(shard.slots.to_string(), checksum);
    return "slots-" + std::to_string(checksum);
}

std::string Shards::epochs() const { return join_text(list_.shards, " ", &Shard::epoch); }

Result<> Shards::refresh() {
    if (!is_cluster()) return {};
    NodeList now = TRY(agreed_list());
    if (!std::ranges::equal(now.shards, list_.shards, {}, &Shard::slots, &Shard::slots))
        return slots_moved("a slot has gone to another shard");
    list_ = std::move(now);
    return {};
}

Source& Shards::source_at(const port::Address& address) {
    return sources_.try_emplace(address, named_.at(address)).first->second;
}

Result<NodeList> Shards::list_at(const port::Address& address) {
    const auto reply = source_at(address).demand({"CLUSTER", "NODES"});
    if (reply) return NodeList::parse(reply->text.view(), address, named_.has_tls());
    return fail(reply.error().code, reply.error().context +
                                        ". The source is a Redis Cluster, so the import needs "
                                        "CLUSTER NODES at the announced address of each primary");
}

// Any node may have an old view, and only a slot's own primary knows that the slot is moving.
Result<NodeList> Shards::agreed_list() {
    Result<NodeList> first = list_at(list_.shards[0].primary);
    for (size_t i = 0; !first && i < list_.nodes.size(); ++i)
        first = list_at(list_.nodes[i]);
    NodeList list = TRY(std::move(first));
    std::bitset<kv::kSlots> served;
    for (Shard& shard : list.shards) {
        const NodeList view = TRY(list_at(shard.primary));
        const auto own = std::ranges::find_if(view.shards, &Shard::is_myself);
        if (own != view.shards.end() && !own->moving.empty())
            return slots_moved(shard.primary.describe() + " is moving the slot " +
                               shown(own->moving));
        if (own == view.shards.end() || own->slots != shard.slots)
            return source_at(shard.primary)
                .lost("the nodes of the Redis Cluster do not agree on its slots yet");
        shard.epoch = own->epoch;
        served |= shard.slots;
    }
    if (served.all()) return list;
    return named_.lost("its Redis Cluster has no primary for " +
                       count_text(kv::kSlots - served.count(), "slot") +
                       "; see redis-cli --cluster check");
}

}  // namespace asterias::app::follow
