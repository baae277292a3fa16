// The enforcement of quotas, DescribeClientQuotas and AlterClientQuotas.
#include "edge/kafka/rights/quotas.h"

#include <cmath>

#include "edge/kafka/handlers.h"
#include "edge/kafka/records/fetch.h"
#include "edge/kafka/rights/users.h"
#include "edge/shared/gateway.h"
#include "edge/shared/users/account.h"

namespace asterias::edge_kafka {

// The meters of a connection for one client ID. A meter is null if no quota applies.
struct Allowance {
    std::string client_id;
    std::shared_ptr<edge::Meter> produced, fetched;

    bool operator==(const Allowance&) const = default;
};

namespace {

constexpr std::string_view kUserEntity = "user", kClientEntity = "client-id", kIpEntity = "ip";
constexpr std::string_view kProducerRate = "producer_byte_rate",
                           kConsumerRate = "consumer_byte_rate";
constexpr int8_t kMatchesName = 0, kMatchesDefault = 1, kMatchesAll = 2;

// The most specific quota applies, in Kafka's order. A default gives each name its own meter.
std::shared_ptr<edge::Meter> meter_for(const edge::Directory& known, const std::string& user,
                                       const std::string& client, bool is_fetch, Instant now) {
    using Name = std::optional<std::string>;
    const users::Quotas& quotas = known.table().quotas;
    const std::string alias = user == users::kDefault ? std::string(users::kAnonymous) : user;
    for (const Name& by_user : {Name(user), Name(alias), Name(""), Name()})
        for (const Name& by_client : {Name(client), Name(""), Name()}) {
            const auto found = quotas.find({by_user, by_client});
            if (found == quotas.end()) continue;
            const users::Quota& quota = found->second;
            const uint64_t rate = is_fetch ? quota.consumer_byte_rate : quota.producer_byte_rate;
            const users::QuotaEntity sharers{by_user ? Name(user) : Name(),
                                             by_client ? Name(client) : Name()};
            if (rate > 0) return known.meters().of({sharers, is_fetch, rate}, now);
        }
    return nullptr;
}

Allowance allowance_for(KafkaParts& parts, const Line& line, std::string client) {
    const edge::DirectoryPtr known = parts.logins.directory();
    const Instant now = parts.gateway.now();
    auto produced = meter_for(*known, line.user->name, client, false, now);
    auto fetched = meter_for(*known, line.user->name, client, true, now);
    return {std::move(client), std::move(produced), std::move(fetched)};
}

// Each request names its client ID. No quota has a name as long as an ID that is cut here.
Allowance allowance_of(Exchange& exchange) {
    Line& line = *exchange.line;
    if (!line.allowance) return {};
    const std::string_view client =
        exchange.header.client_id.view().substr(0, users::kUserRuleBytesMax + 1);
    if (client != line.allowance->client_id)
        *line.allowance = allowance_for(exchange.parts, line, std::string(client));
    return *line.allowance;
}

// Mutes the connection until the meter is within its rate. Returns that time in milliseconds.
int32_t throttle_by(Exchange& exchange, const edge::Meter& meter) {
    const Duration pause = meter.pause(exchange.now());
    if (pause == Duration::zero()) return 0;
    exchange.line->muted_until = exchange.now() + pause;
    const int64_t millis = std::chrono::ceil<std::chrono::milliseconds>(pause).count();
    Metrics& metrics = exchange.parts.metrics;
    metrics.throttled.add();
    metrics.uncounted_pause += pause;
    metrics.throttled_seconds.add(static_cast<uint64_t>(metrics.uncounted_pause / seconds(1)));
    metrics.uncounted_pause %= seconds(1);
    return static_cast<int32_t>(millis);
}

std::vector<kafka::QuotaEntity> kafka_entity_of(const users::QuotaEntity& entity) {
    std::vector<kafka::QuotaEntity> parts;
    for (const auto& [type, name] :
         {std::pair{kUserEntity, entity.user}, {kClientEntity, entity.client}})
        if (name) parts.push_back({std::string(type), name->empty() ? std::nullopt : name});
    return parts;
}

Fault check_quota_filters(const std::vector<kafka::describe_client_quotas::Filter>& filters) {
    for (const auto& [type, kind, name] : filters) {
        if (type != kUserEntity && type != kClientEntity && type != kIpEntity)
            return {Code::UnsupportedVersion, "the types of entities are user, client-id and ip"};
        if (kind < kMatchesName || kind > kMatchesAll || name.has_value() != (kind == kMatchesName))
            return {Code::InvalidRequest, "only an exact match takes a name, and it needs one"};
        if (std::ranges::count(filters, type, &kafka::describe_client_quotas::Filter::type) > 1)
            return {Code::InvalidRequest, "the filter has the same type of entity twice"};
    }
    return {};
}

bool matches_quota(const kafka::describe_client_quotas::Request& request,
                   const std::vector<kafka::QuotaEntity>& entity) {
    if (request.is_strict && request.filters.size() != entity.size()) return false;
    return std::ranges::all_of(request.filters, [&entity](const auto& filter) {
        const auto part = std::ranges::find(entity, filter.type, &kafka::QuotaEntity::type);
        return part != entity.end() &&
               (filter.match_kind == kMatchesDefault
                    ? !part->name
                    : filter.match_kind == kMatchesAll || part->name == filter.name);
    });
}

Result<users::QuotaEdit> quota_edit_of(const kafka::alter_client_quotas::AskedEntry& asked) {
    const auto refuse = [](const char* why) { return fail(Errc::InvalidArgument, why); };
    users::QuotaEdit edit;
    for (const auto& [type, name] : asked.entity) {
        if (type != kUserEntity && type != kClientEntity)
            return refuse("only users and client IDs have quotas, and IP addresses have none");
        auto& part = type == kUserEntity ? edit.entity.user : edit.entity.client;
        if (part || name == "") return refuse("the entity has an empty name, or a type twice");
        part = name.value_or("");
    }
    for (const auto& [key, value, removes] : asked.edits) {
        const bool is_known = key == kProducerRate || key == kConsumerRate;
        if (!is_known && removes) continue;
        if (!is_known)
            return refuse("only the quotas producer_byte_rate and consumer_byte_rate are enforced");
        if (!removes && !(value >= 1 && value <= 0x1p63 && value == std::floor(value)))
            return refuse("a quota must be a whole number above 0");
        (key == kProducerRate ? edit.producer_byte_rate : edit.consumer_byte_rate) =
            removes ? 0 : static_cast<uint64_t>(value);
    }
    TRY(users::check_quota(edit));
    return edit;
}

}  // namespace

bool follow_quotas(KafkaParts& parts, Line& line) {
    const edge::DirectoryPtr known = parts.logins.directory();
    const std::shared_ptr<Allowance> before = std::exchange(line.allowance, nullptr);
    if (known && !known->table().quotas.empty())
        line.allowance = std::make_shared<Allowance>(
            allowance_for(parts, line, before ? before->client_id : ""));
    if (before && line.allowance && *before == *line.allowance) return false;
    return std::exchange(line.muted_until, Instant()) > parts.gateway.now();
}

// As in Kafka, the records are stored even if they exceed the quota.
port::Task<kafka::produce::Response> produce_within_quota(Exchange& exchange,
                                                          kafka::produce::Request request) {
    const std::shared_ptr<edge::Meter> meter = allowance_of(exchange).produced;
    if (meter) meter->charge(exchange.bytes, exchange.now());
    const int32_t pause_ms = meter ? throttle_by(exchange, *meter) : 0;
    kafka::produce::Response response = co_await serve_produce(exchange, std::move(request));
    response.throttle_ms = pause_ms;
    co_return response;
}

// A consumer that is over its quota gets no records. An open session goes on, and none begins.
port::Task<kafka::fetch::Response> fetch_within_quota(Exchange& exchange,
                                                      kafka::fetch::Request request) {
    const std::shared_ptr<edge::Meter> meter = allowance_of(exchange).fetched;
    if (!meter) co_return co_await serve_fetch(exchange, std::move(request));
    kafka::fetch::Response response{.throttle_ms = throttle_by(exchange, *meter)};
    if (response.throttle_ms > 0) {
        if (request.session_epoch <= 0) co_return response;
        response.code = FetchSession::begin_fetch(exchange, request);
        if (response.code == Code::None) response.session = request.session;
        co_return response;
    }
    constexpr int32_t kBurstSeconds = edge::Meter::kBurstTime / seconds(1);
    if (std::cmp_less(meter->rate, request.bytes_max / kBurstSeconds))
        request.bytes_max = static_cast<int32_t>(meter->rate) * kBurstSeconds;
    response = co_await serve_fetch(exchange, std::move(request));
    size_t bytes = 0;
    for (const kafka::fetch::Topic& topic : response.topics)
        for (const kafka::fetch::Partition& partition : topic.partitions)
            bytes += partition.records.size();
    meter->charge(bytes, exchange.now());
    co_return response;
}

port::Task<kafka::describe_client_quotas::Response> serve_describe_client_quotas(
    Exchange& exchange, kafka::describe_client_quotas::Request request) {
    namespace api = kafka::describe_client_quotas;
    Fault fault = check_users_access(exchange, Action::DescribeQuotas);
    if (!fault) fault = check_quota_filters(request.filters);
    if (fault) co_return api::Response{.code = fault.code, .message = fault.message};
    const edge::DirectoryPtr known = exchange.parts.logins.directory();
    api::Response response;
    for (const auto& [entity, quota] : known->table().quotas) {
        api::Entry entry{kafka_entity_of(entity)};
        for (const auto& [key, rate] : {std::pair{kProducerRate, quota.producer_byte_rate},
                                        {kConsumerRate, quota.consumer_byte_rate}})
            if (rate > 0) entry.values.push_back({std::string(key), static_cast<double>(rate)});
        if (matches_quota(request, entry.entity)) response.entries.push_back(std::move(entry));
    }
    co_return response;
}

port::Task<kafka::alter_client_quotas::Response> serve_alter_client_quotas(
    Exchange& exchange, kafka::alter_client_quotas::Request request) {
    kafka::alter_client_quotas::Response response;
    Fault fault = check_users_access(exchange, Action::AlterQuotas);
    std::vector<users::Edit> edits;
    for (const auto& asked : request.entries) {
        response.entries.push_back({.entity = asked.entity});
        if (fault) continue;
        auto edit = quota_edit_of(asked);
        if (!edit)
            response.entries.back() = {Code::InvalidRequest, edit.error().context, asked.entity};
        else if (!request.only_validates)
            edits.push_back({.kind = users::Edit::Kind::SetQuota, .quota = std::move(*edit)});
    }
    if (!edits.empty()) fault = co_await edit_users(exchange, std::move(edits));
    for (auto& entry : response.entries)
        if (entry.code == Code::None) entry = {fault.code, fault.message, std::move(entry.entity)};
    co_return response;
}

}  // namespace asterias::edge_kafka
