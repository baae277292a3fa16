// proto/kafka/frame.h: the length before each request, and the headers of requests and responses.
#pragma once

#include "proto/kafka/bytes.h"

namespace asterias::kafka {

inline constexpr size_t kLengthBytes = 4;

enum class ApiKey : int16_t {
    Produce = 0,
    Fetch = 1,
    ListOffsets = 2,
    Metadata = 3,
    OffsetCommit = 8,
    OffsetFetch = 9,
    FindCoordinator = 10,
    JoinGroup = 11,
    Heartbeat = 12,
    LeaveGroup = 13,
    SyncGroup = 14,
    DescribeGroups = 15,
    ListGroups = 16,
    SaslHandshake = 17,
    ApiVersions = 18,
    CreateTopics = 19,
    DeleteTopics = 20,
    DeleteRecords = 21,
    InitProducerId = 22,
    AddPartitionsToTxn = 24,
    AddOffsetsToTxn = 25,
    EndTxn = 26,
    TxnOffsetCommit = 28,
    DescribeConfigs = 32,
    AlterConfigs = 33,
    SaslAuthenticate = 36,
    CreatePartitions = 37,
    DeleteGroups = 42,
    IncrementalAlterConfigs = 44,
};

struct Header {
    ApiKey key{};
    int16_t version = 0;
    int32_t correlation = 0;
    Bytes client_id{};
};

// The length of the request that begins at `at`. Requires: kLengthBytes are there.
size_t length_at(const Bytes& bytes, size_t at);
// Stops before the tagged fields of a flexible version. Requires: `in` is not yet flexible.
Header read_header(Reader& in);
// Takes the body. The header of ApiVersions has no tagged fields in any version.
void write_response(Chain& out, const Header& request, bool is_flexible, Writer& body);

}  // namespace asterias::kafka
