#include "tool/rabbitmq/compare.h"

#include <set>

#include "client/reply_map.h"
#include "facet/queue/names.h"
#include "facet/queue/requests.h"
#include "wire/errors/kinds.h"
#include "wire/json/json.h"

namespace asterias::app::from_rabbitmq {
namespace {

using definitions::Entry;

constexpr const char* kMissing = "the cluster does not have it";

Bytes table_at(const resp::Value& map, std::string_view name) {
    return amqp::table_from_json(part_of(map, name).text).value_or(Bytes());
}

queue::Request request_of(queue::Call call, const Entry& entry) {
    std::vector<Bytes> words;
    for (size_t i = 1; i < entry.command.size(); ++i)
        words.push_back(Bytes::copy(entry.command[i]));
    return queue::read_request(call, words).value_or(queue::Request());
}

std::string differing_flag(const queue::Step& step, const resp::Value& found) {
    constexpr std::pair<uint16_t, const char*> kFlags[] = {
        {queue::flag::kDurable, "durable"},
        {queue::flag::kAutoDelete, "auto_delete"},
        {queue::flag::kInternal, "internal"}};
    for (const auto& [bit, name] : kFlags)
        if (step.has(bit) != (part_of(found, name).integer != 0))
            return std::string("it differs in the flag ") + name;
    return "";
}

std::string differing_table(const Bytes& wanted, const resp::Value& found, const char* member) {
    if (amqp::fingerprint_of(wanted) == amqp::fingerprint_of(table_at(found, member))) return "";
    return std::string("in the cluster, it has the ") + member + " " + text_in(found, member);
}

// Each function returns the difference, or an empty string.
class Comparer {
public:
    explicit Comparer(Link& link) : link_(link) {}

    // The description and the tags do not affect clients.
    Result<std::string> of_metadata(const Entry& entry) {
        const resp::Value found = TRY(link_.ask({"VHOST.GETMETA", entry.name}));
        if (errors::is(found, errors::NotFound)) return kMissing;
        if (found.is_error()) return refusal(found);
        const std::string type =
            json::parse_or_null(found.text.view()).string("default_queue_type");
        return entry.is_quorum == (type == "quorum") ? "" : "it differs in its default queue type";
    }

    Result<std::string> of_queue(const Entry& entry) {
        const queue::Step step = request_of(queue::Call::Create, entry).step;
        const resp::Value found = TRY(link_.ask({"QUEUE.INFO", step.name.str()}));
        if (errors::is(found, errors::NotFound)) return kMissing;
        if (found.is_error()) return refusal(found);
        if (const auto which =
                queue::differing_argument(step.arguments, table_at(found, "arguments")))
            return "it differs in the argument " + *which;
        return differing_flag(step, found);
    }

    Result<std::string> of_exchange(const Entry& entry) {
        const queue::Step step = request_of(queue::Call::CreateExchange, entry).step;
        const auto found = TRY(find({"EXCHANGE.LIST"}, step.name));
        if (!found) return kMissing;
        if (text_in(*found, "type") != step.other.view())
            return "in the cluster, it has the type " + text_in(*found, "type");
        const std::string flag = differing_flag(step, *found);
        return flag.empty() ? differing_table(step.arguments, *found, "arguments") : flag;
    }

    Result<std::string> of_policy(const Entry& entry) {
        const queue::Request request = request_of(queue::Call::SetPolicy, entry);
        Link::Command command{"POLICY.LIST"};
        if (request.is_operator) command.emplace_back("OPERATOR");
        const auto found = TRY(find(std::move(command), request.step.name));
        if (!found) return kMissing;
        if (text_in(*found, "pattern") != request.policy.pattern.view() ||
            text_in(*found, "apply_to") != queue::name_of(request.policy.target) ||
            part_of(*found, "priority").integer != request.policy.priority)
            return "it differs in its pattern, its priority or what it applies to";
        return differing_table(request.policy.definition, *found, "definition");
    }

    Result<std::string> of_binding(const Entry& entry) {
        const queue::Step step = request_of(queue::Call::Bind, entry).step;
        const auto [known, is_new] = bindings_.try_emplace(step.name.str());
        if (is_new) {
            const auto ask = [this](Link::Command command) -> Result<resp::Value> {
                resp::Value page = TRY(link_.ask(std::move(command)));
                if (page.is_error() && !errors::is(page, errors::NotFound)) return refusal(page);
                return page;
            };
            const resp::Value all = TRY(
                all_pages({"EXCHANGE.BINDINGS", step.name.str()}, "cursor", queue::kCountMax, ask));
            for (const resp::Value& one : all.items)
                known->second.emplace(text_in(one, "destination"),
                                      text_in(one, "kind") == "exchange", text_in(one, "pattern"),
                                      amqp::fingerprint_of(table_at(one, "arguments")));
        }
        const Binding wanted{step.other.str(), step.has(queue::flag::kToExchange), step.key.str(),
                             amqp::fingerprint_of(step.arguments)};
        return known->second.contains(wanted) ? "" : kMissing;
    }

private:
    // The destination, whether it is an exchange, the pattern, and the arguments.
    using Binding = std::tuple<std::string, bool, std::string, uint64_t>;

    // A name sorts before all longer names that begin with it.
    Result<std::optional<resp::Value>> find(Link::Command list, const Bytes& name) {
        list.insert(list.end(), {"PREFIX", name.str(), "COUNT", "1"});
        resp::Value page = TRY(link_.demand(std::move(list)));
        if (page.items.empty() || text_in(page.items[0], "name") != name.view())
            return std::nullopt;
        return std::move(page.items[0]);
    }

    Link& link_;
    std::map<std::string, std::set<Binding>> bindings_;  // by exchange
};

}  // namespace

Result<> compare_entries(Job& job, Link& link, const std::vector<Entry>& entries) {
    Comparer comparer(link);
    for (const Entry& entry : entries) {
        if (entry.kind == "vhost") continue;  // its queues and exchanges show that it is missing
        const std::string difference =
            TRY(entry.kind == definitions::kMetadataKind ? comparer.of_metadata(entry)
                : entry.kind == "queue"                  ? comparer.of_queue(entry)
                : entry.kind == "exchange"               ? comparer.of_exchange(entry)
                : entry.kind == "binding"                ? comparer.of_binding(entry)
                                                         : comparer.of_policy(entry));
        if (!difference.empty()) job.problems[{entry.kind, entry.vhost, entry.name}] = difference;
    }
    return {};
}

}  // namespace asterias::app::from_rabbitmq
