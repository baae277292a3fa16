#include "edge/queue/groups/owners.h"

#include "core/store/command.h"
#include "facet/queue/api.h"
#include "facet/queue/names.h"
#include "facet/queue/requests.h"
#include "service/feed/channel.h"

namespace asterias::edge_queue {
namespace {

// The name of an application needs no escape, so it stands in a full name as it is.
std::string_view host_in(std::string_view full_name) {
    const size_t slash = full_name.find('/');
    return full_name.starts_with('@') && slash != full_name.npos ? full_name.substr(1, slash - 1)
                                                                 : std::string_view();
}

// The virtual host / is listed first.
Bytes name_in_row(queue::Call call, const kv::Reply& row) {
    switch (call) {
        case queue::Call::List:
            return kv::from_reply<api::QueueRow>(row).name;
        case queue::Call::ListExchanges:
            return kv::from_reply<api::ExchangeRow>(row).name;
        case queue::Call::ListPolicies:
            return kv::from_reply<api::PolicyRow>(row).name;
        default:
            return row.text.view() == queue::kRootHost ? Bytes() : row.text;
    }
}

}  // namespace

bool is_list(const kv::Command& command) {
    using enum queue::Call;
    const auto call = static_cast<queue::Call>(command.number);
    return call == List || call == ListExchanges || call == ListPolicies || call == ListHosts;
}

kv::Facet owner_of(const edge::Context& gateway, const kv::Command& command) {
    using enum queue::Call;
    if (command.facet != kv::Facet::Queues || command.values.empty()) return command.facet;
    const auto call = static_cast<queue::Call>(command.number);
    const bool names_host =
        call == CreateHost || call == DeleteHost || call == SetHostMeta || call == GetHostMeta;
    const Bytes name = is_list(command)
                           ? queue::read_request(command).value_or(queue::Request()).prefix
                           : command.values[0];
    return kv::queue_owner_of(
        gateway.application_named(names_host ? name.view() : host_in(name.view())));
}

void send_to_owners(const edge::Context& gateway, kv::Command& whole) {
    if (!gateway.has_own_groups()) return;
    whole.facet = owner_of(gateway, whole);
    for (kv::Command& command : whole.batch)
        command.facet = owner_of(gateway, command);
}

std::vector<kv::Facet> further_owners(const edge::Context& gateway, const kv::Command& list) {
    std::vector<kv::Facet> owners;
    if (!gateway.has_own_groups() || list.number2 != 0) return owners;
    const Bytes prefix = queue::read_request(list).value_or(queue::Request()).prefix;
    for (const auto& [name, block] : gateway.about.feed->layout().applications())
        if (("@" + name).starts_with(prefix.view()) &&
            gateway.about.feed->leader_of(kv::queue_owner_of(block)))
            owners.push_back(kv::queue_owner_of(block));
    return owners;
}

// Each owner lists the virtual host /, and its built-in exchanges.
void merge_pages(const kv::Command& list, kv::Reply& page, kv::Reply other) {
    std::map<Bytes, kv::Reply> rows;
    for (kv::Reply* source : {&page, &other})
        for (kv::Reply& row : source->items) {
            Bytes name = name_in_row(static_cast<queue::Call>(list.number), row);
            rows.try_emplace(std::move(name), std::move(row));
        }
    const uint64_t count =
        queue::read_request(list).value_or(queue::Request()).count.value_or(queue::kListed);
    page.items.clear();
    for (auto& [name, row] : rows)
        if (page.items.size() < count) page.items.push_back(std::move(row));
}

}  // namespace asterias::edge_queue
