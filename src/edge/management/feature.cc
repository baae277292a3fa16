// The commands AMQP.*, which the gateway answers from a census of the nodes.
#include "edge/shared/feature.h"

#include "edge/management/census.h"
#include "edge/shared/gateway.h"
#include "facet/management/requests.h"
#include "proto/amqp/table.h"

namespace asterias::edge {
namespace {

using edge_management::Census;
using resp::CommandId;

kv::Reply map_of(std::initializer_list<std::pair<std::string_view, kv::Reply>> fields) {
    kv::Reply map = kv::Reply::list(kv::Reply::Kind::Map);
    for (const auto& [name, value] : fields) {
        map.items.push_back(kv::Reply::bulk(Bytes::literal(name)));
        map.items.push_back(value);
    }
    return map;
}

// The name that the application has given its connection, or else the name of its library.
kv::Reply client_of(const management::Connection& connection) {
    const amqp::Table properties = amqp::read_table(connection.properties);
    for (const std::string_view name : {"connection_name", "product"})
        if (const amqp::Field* field = amqp::find_field(properties, name);
            field && field->is_text())
            return kv::Reply::bulk(field->value);
    return bulk_of("");
}

kv::Reply list_connections(const Census& census, WallTime now) {
    kv::Reply all = kv::Reply::list();
    for (const management::Connection& one : census.connections)
        all.items.push_back(map_of({{"name", bulk_of(one.name)},
                                    {"node", count_of(one.node)},
                                    {"user", bulk_of(one.user)},
                                    {"vhost", bulk_of(one.vhost)},
                                    {"client", client_of(one)},
                                    {"channels", count_of(one.channel_count)},
                                    {"age_ms", kv::Reply::number(std::max<int64_t>(
                                                   0, now.millis() - one.connected_ms))}}));
    return all;
}

kv::Reply list_holders(const Census& census) {
    kv::Reply all = kv::Reply::list();
    for (const management::Connection& one : census.connections) {
        const kv::Reply client = client_of(one);
        for (const management::Channel& channel : one.channels)
            for (const management::Holding& holding : channel.holdings)
                all.items.push_back(map_of({{"connection", bulk_of(one.name)},
                                            {"user", bulk_of(one.user)},
                                            {"client", client},
                                            {"channel", count_of(channel.number)},
                                            {"consumer", bulk_of(holding.tag)},
                                            {"unacked", count_of(holding.count)},
                                            {"oldest_id", count_of(holding.oldest_id)},
                                            {"held_ms", count_of(holding.oldest_ms)}}));
    }
    return all;
}

class CensusSteps final : public Steps {
public:
    CensusSteps(Client& client, CommandId command, management::Query query)
        : client_(client), command_(command), query_(std::move(query)) {}

    void begin() override {
        edge_management::take_census(client_.gateway, query_, {},
                                     [self = anchor_.weak()](Census census) {
                                         if (self.get()) self.get()->finish(census);
                                     });
    }
    bool take(kv::Reply&, const execute::Listing*) override { return true; }

private:
    void finish(const Census& census) {
        if (!client_.ended) client_.on_outcome(tag, {reply_of(census)});
    }

    kv::Reply reply_of(const Census& census) const {
        const bool closes = command_ == CommandId::AmqpClose;
        if (closes && !census.connections.empty()) return count_of(1);
        if (!census.gap.empty()) return error_of((closes ? "UNKNOWN " : "TRYAGAIN ") + census.gap);
        if (closes) return count_of(0);
        return command_ == CommandId::AmqpHolders
                   ? list_holders(census)
                   : list_connections(census, client_.gateway.shard.clock().wall());
    }

    Client& client_;
    const CommandId command_;
    const management::Query query_;
    Anchor<CensusSteps> anchor_{*this};
};

class AmqpFeature final : public Feature {
    void start(Client& client, const resp::CommandSpec& spec, kv::Command&& command,
               Show show) override {
        if (!client.gateway.about.ask_census)
            return client.refuse("ERR this node cannot ask for AMQP connections");
        auto query = management::read_request(spec.id, command.values);
        if (!query) return client.refuse(query.error().context);
        client.begin(std::make_unique<CensusSteps>(client, spec.id, std::move(*query)), show);
    }
};

}  // namespace

std::unique_ptr<Feature> make_amqp_feature(Gateway&) { return std::make_unique<AmqpFeature>(); }

}  // namespace asterias::edge
