// A virtual host gets all its definitions before its first message, because a message may expire at
// once, and then needs its dead-letter exchange. Exclusive queues end with their connections, so
// they are left out. So are queues that the server has named, because no command can create them.
#include "base/names/cluster_queues.h"
#include "client/console/text.h"
#include "core/users/owners/claims.h"
#include "facet/queue/api.h"
#include "facet/queue/groups/places.h"
#include "facet/queue/names.h"
#include "facet/queue/records.h"
#include "facet/queue/topology.h"
#include "proto/amqp/table.h"
#include "tool/fetch/fetch.h"
#include "wire/errors/kinds.h"

namespace asterias::app::fetch {
namespace {

// By their numbers.
template <typename Thing>
Result<std::map<uint64_t, Thing>> things_of_host(const Job& job, queue::Kind kind) {
    std::map<uint64_t, Thing> things;
    const auto note = [&](std::string_view key, Thing thing) {
        if (queue::Name::of(thing.name).host == job.name)
            things.emplace(queue::number_at(key, 1), std::move(thing));
        return Result<>();
    };
    const Records owner = TRY(job.source.queues_of(job.name));
    TRY(owner.for_each<Thing>(key_of(kind), note));
    return things;
}

std::string in_new_host(const Job& job, const Bytes& name) {
    return queue::Name{job.as, queue::Name::of(name).local}.full().str();
}

std::string table_as_json(const Bytes& table) { return amqp::to_json(amqp::read_table(table)); }

// A newer limit could drop restored messages.
Result<> remove_policies(const Job& job) {
    for (const bool is_operator : {false, true}) {
        api::PolicyList list{.count = queue::kCountMax, .is_operator = is_operator};
        if (job.as != queue::kRootHost) list.prefix = queue::Name{job.as, ""}.full();
        const resp::Value reply = TRY(job.link.demand(list));
        for (const api::PolicyRow& row : kv::rows_from_reply<api::PolicyRow>(reply)) {
            const api::PolicyDelete deletion{row.name, is_operator};
            if (queue::Name::of(row.name).host == job.as) TRY(job.link.demand(deletion));
        }
    }
    return {};
}

Result<> set_policies(const Job& job, const Records& owner) {
    TRY(remove_policies(job));
    const auto set = [&job](std::string_view key, const queue::Policy& policy) -> Result<> {
        const Bytes name = Bytes::copy(key.substr(2));
        if (queue::Name::of(name).host != job.name) return {};
        const api::PolicySet command{
            in_new_host(job, name), policy.pattern,  table_as_json(policy.definition),
            name_of(policy.target), policy.priority, key[1] != 0};
        TRY(job.link.demand(command));
        return {};
    };
    return owner.for_each<queue::Policy>(key_of(queue::Kind::Policy), set);
}

Result<> create_exchange(const Job& job, const queue::Exchange& saved) {
    const std::string local = queue::Name::of(saved.name).local;
    if (local.empty() || local.starts_with("amq.")) return {};
    const api::ExchangeCreate command{.exchange = in_new_host(job, saved.name),
                                      .type = type_of(saved),
                                      .arguments = table_as_json(saved.arguments),
                                      .is_transient = !(saved.flags & queue::flag::kDurable),
                                      .auto_delete = (saved.flags & queue::flag::kAutoDelete) != 0,
                                      .is_internal = (saved.flags & queue::flag::kInternal) != 0};
    TRY(job.link.demand(command));
    return {};
}

}  // namespace

Result<uint64_t> count_undelivered(const Job& job) {
    uint64_t count = 0;
    const auto queues = TRY(things_of_host<queue::Definition>(job, queue::Kind::Definition));
    for (const auto& [id, saved] : queues) {
        const bool lasts = saved.owner.empty() && !(saved.flags & queue::flag::kAutoDelete);
        if (!saved.holds_delays() && !(lasts && queue::Name::of(saved.name).is_reserved()))
            continue;
        const Records home = TRY(job.source.queues_of(job.name, saved.home));
        const auto state = TRY(home.get_as<queue::State>(key_of(queue::Kind::State, id)));
        if (state) count += state->ready + state->delayed + state->unacked;
    }
    return count;
}

Result<> fetch_bindings(const Job& job, uint64_t queue, FetchOutcome& outcome) {
    const std::string host = queue::Name::of(Bytes::copy(job.name)).host;
    const Job of_host{job.source, job.link, host, host};
    const auto exchanges = TRY(things_of_host<queue::Exchange>(of_host, queue::Kind::Exchange));
    const auto bind = [&](std::string_view key, const queue::Binding& one) -> Result<> {
        const auto source = exchanges.find(queue::number_at(key, 1));
        if (one.is_to_exchange || one.destination != queue || source == exchanges.end()) return {};
        const std::string name = source->second.name.str();
        const api::ExchangeBind command{name, job.as, one.pattern, table_as_json(one.arguments)};
        resp::Value reply = TRY(job.link.ask(command));
        if (errors::is(reply, errors::NotFound) && create_exchange(of_host, source->second))
            reply = TRY(job.link.ask(command));
        if (!reply.is_error()) return {};
        outcome.left_out.push_back("a binding to the exchange " + shown(name));
        outcome.notes.push_back(outcome.left_out.back() +
                                " is not restored: " + refusal(reply).error().context);
        return {};
    };
    const Records owner = TRY(job.source.queues_of(host));
    return owner.for_each<queue::Binding>(key_of(queue::Kind::Binding), bind);
}

Result<FetchOutcome> fetch_virtual_host(const Job& job) {
    const Records owner = TRY(job.source.queues_of(job.name));
    const auto exchanges = TRY(things_of_host<queue::Exchange>(job, queue::Kind::Exchange));
    auto queues = TRY(things_of_host<queue::Definition>(job, queue::Kind::Definition));
    std::erase_if(queues, [](const auto& one) {
        return !one.second.owner.empty() || queue::Name::of(one.second.name).is_reserved() ||
               is_cluster_queue(one.second.name.view());
    });
    TRY(set_policies(job, owner));
    std::map<uint64_t, std::string> names;
    for (const auto& [id, saved] : exchanges) {
        names[id] = in_new_host(job, saved.name);
        TRY(create_exchange(job, saved));
    }
    const auto fetch = [&job](const queue::Definition& saved, bool only_defines) {
        return fetch_queue({.source = job.source,
                            .link = job.link,
                            .name = saved.name.str(),
                            .as = in_new_host(job, saved.name),
                            .is_loaded = true,
                            .only_defines = only_defines});
    };
    for (const auto& [id, saved] : queues) {
        names[id] = in_new_host(job, saved.name);
        TRY(fetch(saved, true));
    }
    const auto bind = [&](std::string_view key, const queue::Binding& one) -> Result<> {
        const auto source = names.find(queue::number_at(key, 1)),
                   target = names.find(one.destination);
        if (source == names.end() || target == names.end()) return {};
        const api::ExchangeBind command{source->second, target->second, one.pattern,
                                        table_as_json(one.arguments), one.is_to_exchange};
        TRY(job.link.demand(command));
        return {};
    };
    TRY(owner.for_each<queue::Binding>(key_of(queue::Kind::Binding), bind));
    // This comes after the queues, which would otherwise take the default type.
    if (const auto metadata = TRY(owner.get(key_of(queue::Kind::HostMeta, job.name))))
        TRY(job.link.demand(api::VhostSetMeta{job.as, table_as_json(*metadata)}));
    FetchOutcome outcome;
    for (const auto& [id, saved] : queues)
        outcome.count += TRY(fetch(saved, false)).count;
    return outcome;
}

}  // namespace asterias::app::fetch
