// facet/names/api.h: the commands on services and their replies, for the code that calls them. A
// request has the options that some caller uses; requests.cc has all of them.
// Threading: plain data.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "core/store/reply/typed.h"
#include "proto/resp/typed_request.h"

namespace asterias::api {

struct ServiceRegister {
    Word service, id, address, port;
    Option ttl{};
    Pairs attribute{};
    REQUEST_FIELDS(ServiceRegister, service, id, address, port, ttl, attribute)
};

struct ServiceDeregister {
    Word service, id;
    REQUEST_FIELDS(ServiceDeregister, service, id)
};

struct ServiceRenew {
    Word service, id;
    REQUEST_FIELDS(ServiceRenew, service, id)
};

struct ServiceUnlink {
    Word name;
    REQUEST_FIELDS(ServiceUnlink, name)
};

struct ServiceList {
    Option after{};
    REQUEST_FIELDS(ServiceList, after)
};

struct ServiceFind {
    Option under{}, id{}, after{};
    bool all = false;
    REQUEST_FIELDS(ServiceFind, under, id, after, all)
};

struct ServiceWatch {
    bool all = false;
    Option wait{}, cursor{};
    REQUEST_FIELDS(ServiceWatch, all, wait, cursor)
};

struct InstanceCheck {
    std::string kind{};  // "tcp" or "http"
    std::optional<std::string> path{};
    uint16_t port = 0;
    uint64_t every_ms = 0, timeout_ms = 0, failures = 0;
    REPLY_FIELDS(kind, path, port, every_ms, timeout_ms, failures)
};

struct InstanceRow {
    std::string id{}, name{}, address{};
    uint16_t port = 0, weight = 0;
    kv::Alternating<kv::Reply::Kind::Map> attributes{};
    std::string health{};
    std::optional<std::string> reason{};
    uint64_t ttl_ms = 0;
    std::optional<InstanceCheck> check{};
    kv::IfSet<std::vector<std::string>> tags{};
    REPLY_FIELDS(id, name, address, port, weight, attributes, health, reason, ttl_ms, check, tags)
};

struct ServiceRow {
    std::string name{};
    std::optional<std::string> link{};
    uint64_t instances = 0, healthy = 0;
    REPLY_FIELDS(name, link, instances, healthy)
};

// The reply of SERVICE.LIST. In this reply and the next two, a caller that passes on all fields of
// a row chooses its type of replies as `Row`.
template <typename Row = ServiceRow>
struct ServicePage {
    std::vector<Row> services{};
    std::optional<std::string> next{};
    bool stale = false;
    REPLY_FIELDS(services, next, stale)
};

// The reply of SERVICE.FIND.
template <typename Row = InstanceRow>
struct InstancePage {
    std::vector<Row> instances{};
    std::optional<std::string> next{};
    bool stale = false;
    REPLY_FIELDS(instances, next, stale)
};

// The reply of SERVICE.WATCH.
template <typename Row = InstanceRow>
struct InstanceChanges {
    std::string cursor{};
    bool reset = false;
    std::vector<Row> instances{};
    std::vector<std::string> gone{};
    bool more = false, stale = false;
    REPLY_FIELDS(cursor, reset, instances, gone, more, stale)
};

}  // namespace asterias::api
