#include "edge/queue/host_deletion.h"

#include "edge/shared/gateway.h"
#include "wire/errors/kinds.h"

namespace asterias::edge {
namespace {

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

}  // namespace

void start_host_deletion(Client& client, kv::Command&& command, Show show) {
    const DirectoryPtr known = client.logins().directory();
    if (!known || known->table().users.empty()) return client.send(std::move(command), show);
    client.begin(std::make_unique<HostDeletion>(client, std::move(command)), show);
}

}  // namespace asterias::edge
