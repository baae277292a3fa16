#include "edge/resp/redirect.h"

#include "edge/resp/client.h"

namespace asterias::edge_resp {

Client* connection_of(const Gateway& gateway, uint64_t id) {
    auto* client = dynamic_cast<Client*>(gateway.find(id));
    return client && !client->ended ? client : nullptr;
}

void push_invalidation(Client& target, const Invalidation& keys, bool is_redirected) {
    const bool is_resp3 = target.version == resp::ProtocolVersion::Resp3;
    if (target.ended || (!is_resp3 && !(is_redirected && target.details().subscribed()))) return;
    resp::ReplyWriter out(target.pushes.out(), target.version);
    out.push(is_resp3 ? 2 : 3);
    if (!is_resp3) out.bulk("message");
    out.bulk(is_resp3 ? "invalidate" : "__redis__:invalidate");
    keys ? out.array(keys->size()) : out.null();
    if (keys)
        for (const Bytes& key : *keys)
            out.bulk(key);
    target.pushes.enforce_limit();
}

void visit_target(Client& client, uint64_t target, std::vector<Invalidation> invalidations,
                  TargetSeen seen) {
    const ShardId home = client.gateway.shard.id();
    client.gateway.about.visit(
        {client.gateway.shard_of(target), home},
        [home, id = client.id, target, invalidations = std::move(invalidations),
         seen = std::move(seen), user = std::optional<std::string>()](Gateway& gateway) mutable {
            if (gateway.shard.id() == home) {
                if (Client* asker = connection_of(gateway, id)) seen(*asker, user);
            } else if (Client* found = connection_of(gateway, target)) {
                user = found->user.name;
                for (const Invalidation& keys : invalidations)
                    push_invalidation(*found, keys, true);
            }
        });
}

}  // namespace asterias::edge_resp
