#include "tool/rabbitmq/entries.h"

#include "client/console/text.h"
#include "wire/errors/kinds.h"

namespace asterias::app::from_rabbitmq {
namespace {

using definitions::Entry;

constexpr size_t kEntriesAtOnce = 500;

struct CountedKind {
    const char *kind, *plural, *field;
    bool is_always_named;
};
constexpr CountedKind kCountedKinds[] = {
    {"vhost", "vhosts", "vhosts", true},
    {"exchange", "exchanges", "exchanges", true},
    {"queue", "queues", "queues", true},
    {"binding", "bindings", "bindings", true},
    {"policy", "policies", "policies", false},
    {"operator policy", "operator policies", "operator_policies", false},
    {"user", "users", "users", false},
};

uint64_t created_of(const Tally& tally, const char* kind) {
    const auto found = tally.created.find(kind);
    return found == tally.created.end() ? 0 : found->second;
}

// An error about a single entry is stored as that entry's reason. Any other error ends the import.
Result<> send_batch(Link& link, const std::vector<Entry*>& batch, Tally& tally) {
    std::vector<Link::Command> commands;
    commands.reserve(batch.size());
    for (const Entry* entry : batch)
        commands.push_back(entry->command);
    const auto replies = TRY(link.ask_all(std::move(commands)));
    for (size_t i = 0; i < batch.size(); ++i) {
        const resp::Value& reply = replies[i];
        if (!reply.is_error() && batch[i]->kind == definitions::kMetadataKind) continue;
        if (!reply.is_error())
            ++(reply.integer || batch[i]->kind == "user" ? tally.created[batch[i]->kind]
                                                         : tally.existing);
        else if (errors::is(reply, errors::Err, errors::NotFound, errors::Locked, errors::NoPerm))
            batch[i]->reason = errors::sentence(reply.text.view());
        else
            return refusal(reply);
    }
    return {};
}

}  // namespace

json::Object Tally::fields() const {
    json::Object all;
    for (const CountedKind& counted : kCountedKinds)
        all.add(counted.field, created_of(*this, counted.kind));
    return std::move(all.add("existing", existing));
}

std::string Tally::sentence() const {
    std::string text;
    for (const CountedKind& counted : kCountedKinds)
        if (const uint64_t count = created_of(*this, counted.kind);
            count > 0 || counted.is_always_named)
            text += (text.empty() ? "Created " : ", ") + std::to_string(count) + " " +
                    (count == 1 ? counted.kind : counted.plural);
    return text + (existing ? ". " + std::to_string(existing) + " existed already." : ".");
}

// A link may retry a batch's commands in any order, so each batch has only one kind of entry.
Result<> create_entries(Link& link, std::vector<Entry>& entries, Tally& tally) {
    for (const std::string_view kind : definitions::kKindsInOrder) {
        std::vector<Entry*> batch;
        for (Entry& entry : entries) {
            if (entry.kind == kind && entry.reason.empty()) batch.push_back(&entry);
            if (batch.size() == kEntriesAtOnce)
                TRY(send_batch(link, std::exchange(batch, {}), tally));
        }
        if (!batch.empty()) TRY(send_batch(link, batch, tally));
    }
    return {};
}

std::string line_about(const std::string& kind, const std::string& vhost, const std::string& name,
                       const std::string& reason) {
    const std::string where = vhost.empty() ? "" : " in vhost '" + vhost + "'";
    return shown(kind + " '" + name + "'" + where + ": " + reason);
}

json::Object object_about(const std::string& kind, const std::string& vhost,
                          const std::string& name, const std::string& reason) {
    json::Object object = json::Object().add("kind", kind);
    if (!vhost.empty()) object.add("vhost", vhost);
    return std::move(object.add("name", name).add("reason", reason));
}

}  // namespace asterias::app::from_rabbitmq
