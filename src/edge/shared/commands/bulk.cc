#include "edge/shared/commands/bulk.h"

#include <algorithm>

#include "edge/shared/api.h"
#include "edge/shared/gateway.h"
#include "edge/shared/limits.def"
#include "proto/resp/parser.h"

namespace asterias::edge {
namespace {

constexpr int64_t kPartitionPageKeys = 1000;
constexpr std::string_view kPartitionGone =
    "ERR the keyspace has no such partition; if its partitions have changed, begin again";

class PartitionPage final : public Steps {
public:
    PartitionPage(Client& client, KeyspaceId partition, const resp::Request& request)
        : client_(client),
          partition_(partition),
          prefix_(request[3].str()),
          from_(Bytes::copy(prefix_ + request[4].str())) {}

    void begin() override {
        kv::Command scan{.op = kv::Op::Scan, .database = client_.stored_database()};
        scan.keyspace = partition_;
        scan.number = kPartitionPageKeys;
        scan.values = {Bytes::literal("*"), from_};
        client_.ask(tag, std::move(scan), prefix_.size());
    }

    bool take(kv::Reply& reply, const execute::Listing* listing) override {
        if (reply.kind == kv::Reply::Kind::Error) return true;
        // A partition that is gone answers that it is empty.
        if (!listing || !std::ranges::count(listing->keyspaces, partition_)) {
            reply = error_of(kPartitionGone);
            return true;
        }
        const auto is_beyond = [this](const kv::Reply& key) {
            return key.kind != kv::Reply::Kind::Bulk || !key.text.view().starts_with(prefix_);
        };
        kv::Reply& next = reply.items[0];
        next =
            is_beyond(next) ? kv::Reply::nil() : bulk_of(next.text.view().substr(prefix_.size()));
        std::erase_if(reply.items[1].items, is_beyond);
        return true;
    }

private:
    Client& client_;
    const KeyspaceId partition_;
    const std::string prefix_;
    const Bytes from_;
};

class PartitionList final : public Steps {
public:
    PartitionList(Client& client, std::vector<KeyspaceId> partitions)
        : client_(client), partitions_(std::move(partitions)) {}

    void begin() override {
        client_.after(Duration::zero(), [this] {
            kv::Reply numbers = kv::Reply::list();
            for (const KeyspaceId partition : partitions_)
                numbers.items.push_back(kv::Reply::number(static_cast<int64_t>(partition.value)));
            client_.on_outcome(tag, {std::move(numbers)});
        });
    }
    bool take(kv::Reply&, const execute::Listing*) override { return true; }

private:
    Client& client_;
    const std::vector<KeyspaceId> partitions_;
};

bool may_be_staged(const resp::Request& request, std::string_view prefix) {
    const auto resolved = resp::resolve_command(request);
    const auto* spec = std::get_if<const resp::CommandSpec*>(&resolved);
    if (!spec) return false;
    using enum resp::CommandId;
    const resp::CommandId id = (*spec)->id;
    return (id == Set || id == HSet || id == TopicAppend || (id == Del && request.size() == 2)) &&
           request[1].view().starts_with(prefix);
}

Result<std::vector<resp::Request>> read_staged(const Bytes& text, std::string_view prefix) {
    std::vector<resp::Request> commands;
    resp::Parser parser;
    for (size_t at = 0; at < text.size();) {
        auto outcome = parser.next(text, at);
        auto* request = std::get_if<resp::Request>(&outcome);
        if (!request)
            return fail(Errc::InvalidArgument, "ERR the key does not hold whole requests");
        if (!may_be_staged(*request, prefix))
            return fail(Errc::InvalidArgument,
                        "ERR the key may hold only SET, HSET, TOPIC.APPEND and DEL, each of one "
                        "name with the given prefix");
        if (commands.size() == kStagedCommandsMax)
            return fail(Errc::InvalidArgument,
                        "ERR the key holds more than 5000 commands (staged-commands-max)");
        commands.push_back(std::move(*request));
    }
    return commands;
}

class StagedCommands final : public Steps {
public:
    StagedCommands(Client& client, const resp::Request& request)
        : client_(client), key_(request[1].compact()), prefix_(request[2].compact()) {}

    void begin() override {
        Call call;
        call.commands.push_back(api::Get{key_});
        run(std::move(call), [this](Answer found) { apply(std::move(found.reply)); });
    }
    bool take(kv::Reply&, const execute::Listing*) override { return true; }

private:
    // The answer is delivered in a later turn, so `then` may destroy this object.
    void run(Call call, std::function<void(Answer)> then) {
        call.database = client_.stored_database() ^ client_.user.application();
        call.peer = client_.peer();
        call.door = client_.door_name();
        call.user = client_.user;
        auto alive = [self = anchor_.weak(), then = std::move(then)](Answer answer) {
            if (self.get() && !self.get()->client_.ended) then(std::move(answer));
        };
        port::Shard& shard = client_.gateway.shard;
        client_.gateway.run(std::move(call), [&shard, alive](Answer answer) {
            shard.post([alive, answer = std::move(answer)]() mutable { alive(std::move(answer)); });
        });
    }

    void apply(kv::Reply stored) {
        if (stored.kind == kv::Reply::Kind::Error) return finish(std::move(stored));
        if (stored.kind != kv::Reply::Kind::Bulk) return finish(error_of("ERR no such key"));
        auto commands = read_staged(stored.text, prefix_.view());
        if (!commands) return finish(error_of(commands.error().context));
        const auto count = static_cast<int64_t>(commands->size());
        if (count == 0) return finish(kv::Reply::number(0));
        Call call;
        call.transaction = true;
        call.commands.push_back(api::AsteriasExpect{key_, stored.text});
        call.commands.push_back(api::Set{.key = key_, .value = Bytes(), .keep_ttl = true});
        std::ranges::move(*commands, std::back_inserter(call.commands));
        run(std::move(call), [this, count](Answer done) {
            finish(done.failed() ? std::move(done.reply) : kv::Reply::number(count));
        });
    }

    void finish(kv::Reply reply) { client_.on_outcome(tag, {std::move(reply)}); }

    Client& client_;
    const Bytes key_, prefix_;
    Anchor<StagedCommands> anchor_{*this};
};

}  // namespace

// ASTERIAS.KEYS.

void list_partition(Client& client, const resp::Request& request) {
    if (request.size() != 2 && request.size() != 5)
        return client.refuse(
            "ERR syntax error: ASTERIAS.KEYS takes a keyspace, and then either nothing or a "
            "partition, a prefix and a place");
    if (client.gateway.command_budget.refuses()) return client.refuse_busy();
    const auto& find = client.gateway.about.partitions_of;
    auto partitions = find ? find(request[1].view()) : std::vector<KeyspaceId>();
    if (partitions.empty())
        return client.refuse("ERR there is no such keyspace; asterias keyspace list shows them");
    if (request.size() == 2)
        return client.begin(std::make_unique<PartitionList>(client, std::move(partitions)),
                            Show::AsIs);
    const auto named = std::ranges::find_if(
        partitions, [&](KeyspaceId id) { return std::to_string(id.value) == request[2].view(); });
    if (named == partitions.end()) return client.refuse(kPartitionGone);
    if (request[3].size() + request[4].size() > client.gateway.options.key_bytes_max + 1)
        return client.refuse("ERR the prefix and the place are longer than key-bytes-max");
    client.begin(std::make_unique<PartitionPage>(client, *named, request), Show::AsIs);
}

// Implements the command ASTERIAS.APPLY.

void apply_staged(Client& client, const resp::Request& request) {
    if (client.gateway.command_budget.refuses()) return client.refuse_busy();
    client.begin(std::make_unique<StagedCommands>(client, request), Show::AsIs);
}

}  // namespace asterias::edge
