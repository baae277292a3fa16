#include "tool/rabbitmq/compare.h"

#include <set>

#include "client/reply_map.h"
#include "facet/queue/api.h"
#include "facet/queue/names.h"
#include "facet/queue/requests.h"
#include "wire/errors/kinds.h"
#include "wire/json/json.h"

namespace asterias::app::from_rabbitmq {
namespace {

using definitions::Entry;

constexpr const char* kMissing = "the cluster does not have it";

Bytes table_of_json(const Bytes& text) { return amqp::table_from_json(text).value_or(Bytes()); }

queue::Request request_of(queue::Call call, const Entry& entry) {
    std::vector<Bytes> words;
    for (size_t i = 1; i < entry.command.size(); ++i)
        words.push_back(Bytes::copy(entry.command[i]));
    return queue::read_request(call, words).value_or(queue::Request());
}

struct DeclaredFlags {
    bool durable = false, auto_delete = false, internal = false;
};

std::string differing_flag(const queue::Step& step, DeclaredFlags found) {
    const std::string difference = "it differs in the flag ";
    if (step.has(queue::flag::kDurable) != found.durable) return difference + "durable";
    if (step.has(queue::flag::kAutoDelete) != found.auto_delete) return difference + "auto_delete";
    if (step.has(queue::flag::kInternal) != found.internal) return difference + "internal";
    return "";
}

std::string differing_table(const Bytes& wanted, const Bytes& found_json, const char* member) {
    if (amqp::fingerprint_of(wanted) == amqp::fingerprint_of(table_of_json(found_json))) return "";
    return std::string("in the cluster, it has the ") + member + " " + found_json.str();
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
        const auto details = kv::from_reply<api::QueueDetails>(found);
        if (const auto which =
                queue::differing_argument(step.arguments, table_of_json(details.arguments)))
            return "it differs in the argument " + *which;
        return differing_flag(step, {details.durable, details.auto_delete});
    }

    Result<std::string> of_exchange(const Entry& entry) {
        const queue::Step step = request_of(queue::Call::CreateExchange, entry).step;
        const auto found = TRY(find<api::ExchangeRow>({"EXCHANGE.LIST"}, step.name));
        if (!found) return kMissing;
        if (found->type != step.other)
            return "in the cluster, it has the type " + found->type.str();
        const std::string flag =
            differing_flag(step, {found->durable, found->auto_delete, found->internal});
        return flag.empty() ? differing_table(step.arguments, found->arguments, "arguments") : flag;
    }

    Result<std::string> of_policy(const Entry& entry) {
        const queue::Request request = request_of(queue::Call::SetPolicy, entry);
        Link::Command command{"POLICY.LIST"};
        if (request.is_operator) command.emplace_back("OPERATOR");
        const auto found = TRY(find<api::PolicyRow>(std::move(command), request.step.name));
        if (!found) return kMissing;
        if (found->pattern.view() != request.policy.pattern.view() ||
            found->apply_to.view() != queue::name_of(request.policy.target) ||
            found->priority != request.policy.priority)
            return "it differs in its pattern, its priority or what it applies to";
        return differing_table(request.policy.definition, found->definition, "definition");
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
            for (const api::BindingRow& one : kv::rows_from_reply<api::BindingRow>(all))
                known->second.emplace(one.destination.str(), one.kind.view() == "exchange",
                                      one.pattern.str(),
                                      amqp::fingerprint_of(table_of_json(one.arguments)));
        }
        const Binding wanted{step.other.str(), step.has(queue::flag::kToExchange), step.key.str(),
                             amqp::fingerprint_of(step.arguments)};
        return known->second.contains(wanted) ? "" : kMissing;
    }

private:
    // The destination, whether it is an exchange, the pattern, and the arguments.
    using Binding = std::tuple<std::string, bool, std::string, uint64_t>;

    // A name sorts before all longer names that begin with it.
    template <typename Row>
    Result<std::optional<Row>> find(Link::Command list, const Bytes& name) {
        list.insert(list.end(), {"PREFIX", name.str(), "COUNT", "1"});
        const resp::Value page = TRY(link_.demand(std::move(list)));
        std::vector<Row> rows = kv::rows_from_reply<Row>(page);
        if (rows.empty() || rows[0].name != name) return std::nullopt;
        return std::move(rows[0]);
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
