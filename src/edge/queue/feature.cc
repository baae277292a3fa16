// The gateway's part of the commands on queues. They go to the group of their queue, and QUEUE.TAKE
// with WAIT blocks until that group sends a notification about the queue.
#include "edge/queue/groups/owners.h"
#include "edge/queue/groups/placed.h"
#include "edge/queue/groups/streams.h"
#include "edge/shared/client.h"
#include "edge/shared/gateway.h"
#include "facet/queue/requests.h"
#include "wire/errors/kinds.h"

namespace asterias::edge {
namespace {

// VHOST.DELETE also removes the permissions that users have in the virtual host, so that a later
// one of that name starts without them. Threading: one shard.

constexpr std::string_view kPermissionsInDoubt =
    "UNKNOWN the virtual host is deleted, but users may still have permissions in it; send the "
    "command again";

class HostDeletion final : public Steps {
public:
    HostDeletion(Client& client, kv::Command command)
        : client_(client), host_(command.values[0].str()), command_(std::move(command)) {}

    void begin() override { client_.ask(tag, std::move(command_), 0); }

    // The permissions also go if the virtual host is missing, so a retry completes the work.
    bool take(kv::Reply& reply, const execute::Listing*) override {
        const bool stays = reply.kind == kv::Reply::Kind::Error &&
                           !errors::is(reply.text.view(), errors::NotFound);
        if (std::exchange(was_deleted_, true) || stays) return true;
        const auto finish = [&client = client_, own = tag, reply](const Result<size_t>& removed) {
            if (!client.ended)
                client.on_outcome(own, {removed ? reply : kv::Reply::error(kPermissionsInDoubt)});
        };
        client_.gateway.options.guard->change(
            client_.gateway.shard, client_.logins().actor(client_.user, client_.peer()),
            {{{users::Edit::Kind::RemoveHost, host_}}}, client_.while_alive(finish));
        return false;
    }

private:
    Client& client_;
    const std::string host_;
    kv::Command command_;
    bool was_deleted_ = false;
};

// Answers the command through `client`.
void start_host_deletion(Client& client, kv::Command&& command, Show show) {
    const DirectoryPtr known = client.logins().directory();
    if (!known || known->table().users.empty()) return client.send(std::move(command), show);
    client.begin(std::make_unique<HostDeletion>(client, std::move(command)), show);
}

class QueueFeature final : public Feature {
public:
    explicit QueueFeature(Gateway& gateway)
        : directory(gateway), gateway_(gateway), streams_(gateway, *this, directory) {}

    edge_queue::Directory directory;

private:
    void start(Client& client, const resp::CommandSpec& spec, kv::Command&& command,
               Show show) override {
        if (spec.id == resp::CommandId::VhostDelete)
            return start_host_deletion(client, std::move(command), show);
        Feature::start(client, spec, std::move(command), show);
    }

    std::optional<NotificationKey> notification_key_of(const kv::Command& command) const override {
        const auto wait_ms = queue::read_request(command)->wait_ms;
        if (!wait_ms) return std::nullopt;
        const Bytes& name = command.values[0];
        kv::Facet facet = edge_queue::owner_of(gateway_, command);
        if (const auto place = directory.cached(name); place && facet == kv::Facet::Queues)
            facet = queue::facet_of(place->group);
        return NotificationKey{queue::notification_of_queue(name.view()), *wait_ms, facet};
    }
    bool intercepts(const execute::Request& request) const override {
        return streams_.wants(request);
    }
    void intercept(execute::Request request, execute::Completion done) override {
        streams_.execute(std::move(request), std::move(done));
    }
    std::unique_ptr<execute::Placer> placer_for(Gateway& gateway, uint64_t,
                                                const kv::ClientRequest&) override {
        return edge_queue::make_script_placer(gateway);
    }

    Gateway& gateway_;
    edge_queue::Streams streams_;
};

}  // namespace

std::unique_ptr<Feature> make_queue_feature(Gateway& gateway) {
    return std::make_unique<QueueFeature>(gateway);
}

}  // namespace asterias::edge

namespace asterias::edge_queue {

Directory& directory_of(edge::Gateway& gateway) {
    edge::Feature& feature = gateway.feature(resp::CommandGroup::Queue, edge::make_queue_feature);
    return static_cast<edge::QueueFeature&>(feature).directory;
}

}  // namespace asterias::edge_queue
