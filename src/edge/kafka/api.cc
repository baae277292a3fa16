#include "edge/kafka/api.h"

#include "edge/kafka/handlers.h"

namespace asterias::edge_kafka {
namespace {

// A client that asks in a later version reads the answer as version 0, and asks again.
port::Task<> serve_api_versions(Exchange& exchange) {
    const bool is_known = exchange.version <= exchange.api.version_max;
    if (!is_known) exchange.out = kafka::Writer();
    kafka::Writer& out = exchange.out;
    const auto apis = all_apis();
    out.code(is_known ? Code::None : Code::UnsupportedVersion).count(apis.size());
    for (const Api* api : apis)
        out.i16(std::to_underlying(api->key)).i16(api->version_min).i16(api->version_max).tags();
    if (is_known && exchange.version >= 1) out.i32(0).tags();
    co_return;
}

// librdkafka compresses only if Produce begins at version 0. Batches of the old formats are
// refused by their magic number.
constexpr Api kApis[] = {
    {ApiKey::Produce, "Produce", 0, 8, serve_produce},
    {ApiKey::Fetch, "Fetch", 4, 11, serve_fetch},
    {ApiKey::ListOffsets, "ListOffsets", 0, 5, serve_list_offsets},
    {ApiKey::Metadata, "Metadata", 0, 8, serve_metadata},
    {ApiKey::SaslHandshake, "SaslHandshake", 0, 1, serve_sasl_handshake},
    {ApiKey::ApiVersions, "ApiVersions", 0, 3, serve_api_versions, 3},
    {ApiKey::CreateTopics, "CreateTopics", 0, 4, serve_create_topics},
    {ApiKey::DeleteTopics, "DeleteTopics", 0, 3, serve_delete_topics},
    {ApiKey::DeleteRecords, "DeleteRecords", 0, 1, serve_delete_records},
    {ApiKey::DescribeConfigs, "DescribeConfigs", 0, 2, serve_describe_configs},
    {ApiKey::AlterConfigs, "AlterConfigs", 0, 1, serve_alter_configs},
    {ApiKey::SaslAuthenticate, "SaslAuthenticate", 0, 1, serve_sasl_authenticate},
    {ApiKey::CreatePartitions, "CreatePartitions", 0, 1, serve_create_partitions},
    {ApiKey::IncrementalAlterConfigs, "IncrementalAlterConfigs", 0, 0, serve_alter_configs},
};

}  // namespace

std::vector<const Api*> all_apis() {
    std::vector<const Api*> all;
    for (const auto apis : {std::span<const Api>(kApis), coordinator_apis()})
        for (const Api& api : apis)
            all.push_back(&api);
    std::ranges::sort(all, {}, &Api::key);
    return all;
}

const Api* find_api(ApiKey key) {
    for (const auto apis : {std::span<const Api>(kApis), coordinator_apis()})
        if (const auto found = std::ranges::find(apis, key, &Api::key); found != apis.end())
            return &*found;
    return nullptr;
}

}  // namespace asterias::edge_kafka
