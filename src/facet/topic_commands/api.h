// facet/topic_commands/api.h: the topic commands and their replies, for the code that calls them. A
// request has the options that some caller uses; requests.cc has all of them.
// Threading: plain data.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/store/reply/typed.h"
#include "proto/resp/typed_request.h"

namespace asterias::api {

struct TopicAppend {
    Word topic, value;
    Option key{};
    REQUEST_FIELDS(TopicAppend, topic, value, key)
};

struct TopicRead {
    Word topic;
    Option partition{}, from{}, count{}, group{}, wait{};
    REQUEST_FIELDS(TopicRead, topic, partition, from, count, group, wait)
};

struct TopicCommit {
    Word topic, group, cursor;
    Option if_{}, metadata{};  // NOLINT(readability-identifier-naming): `if` is a keyword
    REQUEST_FIELDS(TopicCommit, topic, group, cursor, if_, metadata)
};

struct TopicImport {
    Word topic, origin, partition;
    REQUEST_FIELDS(TopicImport, topic, origin, partition)
};

struct TopicCreate {
    Word topic;
    Option partitions{};
    Pairs set{};
    REQUEST_FIELDS(TopicCreate, topic, partitions, set)
};

struct TopicAlter {
    Word topic;
    Option partitions{};
    Pairs set{};
    REQUEST_FIELDS(TopicAlter, topic, partitions, set)
};

struct TopicInfo {
    Word topic;
    REQUEST_FIELDS(TopicInfo, topic)
};

struct TopicGroups {
    Word topic;
    Option group{};
    REQUEST_FIELDS(TopicGroups, topic, group)
};

struct TopicDelete {
    Word topic;
    REQUEST_FIELDS(TopicDelete, topic)
};

// The reply is a list of TopicRow.
struct TopicList {
    Option prefix{};
    REQUEST_FIELDS(TopicList, prefix)
};

struct TopicRow {
    std::string name{};
    int32_t partitions = 0;
    int64_t records = 0, bytes = 0, appended = 0;
    std::optional<std::string> keyspace{};  // the keyspace whose changes the topic captures
    REPLY_FIELDS(name, partitions, records, bytes, appended, keyspace)
};

struct TopicLog {
    int32_t partition = 0;
    std::optional<uint64_t> leader{};
    int64_t first = 0, stable = 0, end = 0;
    uint64_t bytes = 0;
    REPLY_FIELDS(partition, leader, first, stable, end, bytes)
};

// The reply of TOPIC.INFO.
struct TopicDetails : TopicRow {
    kv::Alternating<kv::Reply::Kind::Map> settings{};
    std::vector<TopicLog> logs{};
    // The settings that follow no default, separated by commas. A node of 0.5.0 omits them.
    std::optional<std::string> own_settings{};
    MORE_REPLY_FIELDS(TopicRow, settings, logs, own_settings)
};

struct TopicOffset {
    int32_t partition = 0;
    int64_t offset = 0, end = 0, lag = 0;
    REPLY_FIELDS(partition, offset, end, lag)
};

// The reply of TOPIC.GROUPS is a list of these.
struct TopicGroupRow {
    std::string name{}, state{};
    uint64_t members = 0;
    int64_t lag = 0, missed = 0;
    std::vector<TopicOffset> offsets{};
    REPLY_FIELDS(name, state, members, lag, missed, offsets)
};

struct TopicRecord {
    int32_t partition = 0;
    int64_t offset = 0, time_ms = 0;
    std::optional<Bytes> key{}, value{};
    kv::Alternating<kv::Reply::Kind::Pairs> headers{};
    REPLY_FIELDS(partition, offset, time_ms, key, value, headers)
};

// The reply of TOPIC.READ. The node has each record as a Reply already, because it needs its size.
template <typename Record = TopicRecord>
struct TopicPage {
    std::string cursor{};
    std::optional<std::string> committed{};
    std::vector<Record> records{};
    REPLY_FIELDS(cursor, committed, records)
};

}  // namespace asterias::api
