#include "service/node/keyspace_orders.h"

#include <algorithm>
#include <charconv>

#include "core/catalogue/restore.h"
#include "port/sync.h"
#include "service/node/findings.h"
#include "service/node/json.h"
#include "service/node/node.h"

namespace asterias::node {
namespace {

using catalogue::Catalogue;
using catalogue::State;

constexpr Duration kKeyspaceOrdersAnswerSoon =
    seconds(3);  // behind that the answer is that it goes on

std::optional<uint64_t> whole_number(const std::string& text) {
    uint64_t number = 0;
    const auto [end, ec] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (text.empty() || ec != std::errc() || end != text.data() + text.size()) return std::nullopt;
    return number;
}

}  // namespace

std::string keyspaces_json(const Catalogue& c, const std::string& name, const std::string& now) {
    std::vector<std::string> keyspaces, refusals;
    for (const auto& k : c.keyspaces) {
        if (!name.empty() && k.name != name) continue;
        std::vector<std::string> members;
        for (const auto& m : k.members)
            members.push_back(number(m.node.value));
        keyspaces.push_back(
            "{\"name\":" + quoted(k.name) + ",\"id\":" + number(k.id.value) +
            ",\"group\":" + number(k.group().value) + ",\"state\":" + quoted(word_of(k.state)) +
            ",\"settled\":" + (k.state == State::Serving ? "true" : "false") +
            ",\"copies\":" + number(k.copies) + ",\"founded_on\":" + array(members) +
            ",\"bytes_max\":" + number(k.settings.bytes_max) + ",\"evict\":" +
            boolean(k.settings.evict) + ",\"copies_chosen\":" + boolean(k.copies_chosen) +
            ",\"pinned\":" + boolean(k.pinned) + (name.empty() ? "" : ",\"now\":" + now) + "}");
    }
    for (const auto& r : c.refusals)
        if (name.empty() || r.name == name)
            refusals.push_back("{\"id\":" + number(r.id.value) + ",\"name\":" + quoted(r.name) +
                               ",\"why\":" + quoted(r.why) + "}");
    return "{\"generation\":" + number(c.generation) + ",\"keyspaces\":" + array(keyspaces) +
           ",\"refusals\":" + array(refusals) + "}";
}

Result<KeyspaceOrder> keyspace_order_of(std::map<std::string, std::string> query, bool change) {
    const auto refuse = [](std::string why) { return fail(Errc::InvalidArgument, std::move(why)); };
    KeyspaceOrder order;
    order.name = query["name"];
    order.move = query["move"] == "1";
    order.force = query["force"] == "1";
    order.restore = query["restore"];
    if (order.restore.size() > catalogue::kLabelBytesMax) return refuse("restore: it is too long");
    if (!change) {
        order.what = order.name.empty() ? KeyspaceOrder::What::List : KeyspaceOrder::What::Describe;
        return order;
    }
    const std::string& op = query["op"];
    if (op == "create")
        order.what = KeyspaceOrder::What::Create;
    else if (op == "drop")
        order.what = KeyspaceOrder::What::Drop;
    else if (op == "set")
        order.what = KeyspaceOrder::What::Set;
    else
        return refuse("op must be create, drop or set, not '" + op + "'");
    if (order.name.empty()) return refuse("name is missing");
    if (const std::string& text = query["bytes_max"]; !text.empty()) {
        order.bytes_max = whole_number(text);
        if (!order.bytes_max) return refuse("bytes_max: '" + text + "' is not a number of bytes");
    }
    if (const std::string& text = query["evict"]; !text.empty()) {
        if (text != "0" && text != "1") return refuse("evict: must be 0 or 1, not '" + text + "'");
        order.evict = text == "1";
    }
    if (order.what == KeyspaceOrder::What::Set && !order.bytes_max && !order.evict &&
        query["copies"].empty())
        return refuse("there is nothing to set: copies, bytes_max and evict are missing");
    const std::string numbers = query["on"];
    for (size_t at = 0; at < numbers.size();) {
        const size_t comma = std::min(numbers.find(',', at), numbers.size());
        const auto node = whole_number(numbers.substr(at, comma - at));
        if (!node || !*node)
            return refuse("on: '" + numbers + "' is not a list of node numbers, such as 1,2,3");
        order.on.emplace_back(*node);
        at = comma + 1;
    }
    order.auto_copies = query["copies"] == "auto";
    if (const std::string& text = query["copies"]; !text.empty() && !order.auto_copies) {
        const auto copies = whole_number(text);
        if (!copies || *copies < 1 || *copies > catalogue::kCopiesMax)
            return refuse("copies: '" + text + "' is not a number from 1 to " +
                          std::to_string(catalogue::kCopiesMax));
        order.copies = static_cast<uint32_t>(*copies);
    }
    return order;
}

// With what the order says of the settings; the others stay.
static Result<Catalogue> settings_of(const KeyspaceOrder& order, const Catalogue& now) {
    const auto* there = now.find(order.name);
    if (!there) return fail(Errc::NotFound, "there is no keyspace " + order.name);
    catalogue::Settings settings = there->settings;
    if (order.bytes_max) settings.bytes_max = *order.bytes_max;
    if (!settings.bytes_max) settings.evict = false;
    if (order.evict) settings.evict = *order.evict;
    if (settings.evict && !settings.bytes_max)
        return fail(Errc::InvalidArgument,
                    "without a limit no keys are evicted. Set one with --bytes-max, for example "
                    "--bytes-max 2GiB");
    const Catalogue next = TRY(catalogue::with(now, order.name, settings));
    if (!order.copies && !order.auto_copies) return next;
    return with_copies(next, order.name, order.copies);
}

// The catalogue that the order asks for.
Result<Catalogue> Node::wished(const KeyspaceOrder& order, const Catalogue& now,
                               const std::vector<NodeId>& reached) const {
    if (order.what == KeyspaceOrder::What::Drop)
        return catalogue::without(now, order.name, order.force);
    if (order.what == KeyspaceOrder::What::Set) return settings_of(order, now);
    std::vector<catalogue::Birth> nodes;
    for (const auto& member : now.nodes) {
        const NodeId node = member.node;
        const bool named = std::ranges::find(order.on, node) != order.on.end();
        if (named && !member.active())
            return fail(Errc::Conflict,
                        "node " + to_string(node) + " is being drained. Choose another one");
        if (!member.active() || (!order.on.empty() && !named)) continue;
        if (!std::ranges::binary_search(reached, node)) {
            if (!named) continue;
            return fail(Errc::Conflict, "node " + to_string(node) +
                                            " is not connected. Start it, or choose another one");
        }
        const auto seen = identity_.seen.find(node);
        const Incarnation start = node == identity_.node         ? identity_.incarnation
                                  : seen == identity_.seen.end() ? Incarnation()
                                                                 : seen->second;
        nodes.push_back({node, static_cast<uint32_t>(life_of(start))});
    }
    if (!order.on.empty() && nodes.size() != order.on.size())
        return fail(Errc::InvalidArgument,
                    "--on takes nodes of this cluster, each only once. Their numbers are " +
                        numbers_of(now));
    const uint32_t all = active_nodes(now);
    catalogue::Wish wish;
    wish.name = order.name;
    wish.move = order.move;
    wish.restore = order.restore;
    wish.copies = order.copies        ? order.copies
                  : !order.on.empty() ? static_cast<uint32_t>(order.on.size())
                                      : std::min(catalogue::kUsualCopies, all);
    wish.pinned = !order.on.empty();
    wish.copies_chosen = order.copies || wish.pinned;
    if (!order.on.empty() && wish.copies != order.on.size())
        return fail(Errc::InvalidArgument, "--on lists " + std::to_string(order.on.size()) +
                                               " nodes, but --copies asks for " +
                                               std::to_string(wish.copies) +
                                               ". List one node for each copy");
    if (nodes.size() < wish.copies && wish.copies <= all)
        return fail(Errc::Unavailable,
                    std::to_string(wish.copies) + " copies need as many nodes, but only " +
                        std::to_string(nodes.size()) + " of " + std::to_string(all) +
                        " are connected. Start the others, or ask for fewer copies with --copies");
    wish.members = catalogue::choose(now, std::move(nodes), wish.copies);
    return catalogue::with(now, wish);
}

port::Task<Result<std::string>> Node::change_keyspaces(KeyspaceOrder order) {
    const auto next = co_await access_.change_catalogue([&](const Catalogue& now) {
        return wished(order, now, connected_nodes({members_[0]->status()}, identity_.node));
    });
    if (!next) co_return std::unexpected(next.error());
    const auto* made = next->find(order.name);
    CHECK(made, "an order leaves its keyspace in the catalogue");
    log_.info("keyspace " + order.name + ": accepted an order, now " +
              std::string(word_of(made->state)));
    co_return co_await await_keyspace(order, made->id, next->generation);
}

port::Task<Result<std::string>> Node::await_keyspace(KeyspaceOrder order, KeyspaceId id,
                                                     uint64_t generation) {
    const Instant deadline = shards_[0]->clock().now() + kKeyspaceOrdersAnswerSoon;
    const bool drop = order.what == KeyspaceOrder::What::Drop;
    for (uint64_t seen = generation - 1; !access_.closing() && access_.now() < deadline;) {
        co_await access_.pause(deadline - access_.now(), seen);
        const Catalogue& now = keyspaces();
        if (now.generation < generation) continue;
        seen = now.generation;
        const auto* k = now.find(id);
        const bool settled = !k || k->state == State::Serving;
        if (!settled) continue;
        if (drop != (k == nullptr)) {
            std::string why = "another order cancelled this one";
            for (const auto& refusal : now.refusals)
                if (refusal.id == id) why = refusal.why;
            co_return fail(Errc::Conflict, why);
        }
        co_return "{\"id\":" + number(id.value) + ",\"done\":true}";
    }
    co_return "{\"id\":" + number(id.value) + ",\"done\":false}";
}

port::Task<Result<std::string>> Node::order_keyspace(KeyspaceOrder order) {
    using What = KeyspaceOrder::What;
    if (!started_ || access_.closing())
        co_return fail(Errc::Unavailable, "the node is starting or stopping");
    if (order.what != What::List && order.what != What::Describe)
        co_return co_await change_keyspaces(std::move(order));
    const auto recorded = co_await access_.read_record();
    if (!recorded) co_return std::unexpected(recorded.error());
    if (!order.name.empty() && !recorded->catalogue.find(order.name)) {
        std::string names;
        for (const auto& k : recorded->catalogue.keyspaces)
            names += (names.empty() ? "" : ", ") + k.name;
        for (const auto& refusal : recorded->catalogue.refusals)
            if (refusal.name == order.name) names += ". A recent order was refused: " + refusal.why;
        co_return fail(Errc::NotFound,
                       "there is no keyspace '" + order.name + "'. The keyspaces are " + names);
    }
    if (order.name.empty()) co_return keyspaces_json(recorded->catalogue, {}, {});
    // Who holds it, and so what it promises, is known to its leader; without one it promises
    // nothing now.
    Order look;
    look.what = Order::What::List;
    look.keyspace = order.name;
    const auto members = co_await carry(std::move(look));
    co_return keyspaces_json(
        recorded->catalogue, order.name,
        members ? *members : "{\"error\":" + quoted(members.error().context) + "}");
}

}  // namespace asterias::node
