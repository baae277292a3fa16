// facet/zookeeper/survey.h: what `asterias zookeeper` and the console show. A zxid or a session ID
// is a hexadecimal text, because JavaScript would round such a number.
#pragma once

#include "facet/zookeeper/calls.h"
#include "wire/admin/fields.h"

namespace asterias::zookeeper {

class Tree;

struct Survey {
    enum class Kind : uint8_t { Status, Node, Sessions };
    Kind kind = Kind::Status;
    std::string path{}, after{};
    Identities identities{};
    WIRE_FIELDS(kind, path, after, identities)
};

struct StatusView {
    std::string zxid = "0x0";
    uint64_t znodes = 0, bytes = 0, ephemerals = 0, sessions = 0;
    JSON_FIELDS(zxid, znodes, bytes, ephemerals, sessions)
};

struct NodeRow {
    std::string path, kind, session, mzxid;
    int64_t modified_ms = 0;
    uint64_t version = 0, bytes = 0, children = 0;
    JSON_FIELDS(path, kind, session, mzxid, modified_ms, version, bytes, children)
};
struct NodeView {
    std::optional<NodeRow> znode;
    bool is_readable = false;  // the members below are empty unless the ACL lets the client read
    std::string data;          // its first 4 KiB, with escapes for bytes that are not text
    std::vector<std::string> acl;
    std::vector<NodeRow> children;
    std::string next;  // Survey::after for the next page, or empty
    JSON_FIELDS(znode, is_readable, data, acl, children, next)
};

struct SessionRow {
    std::string id, address;
    uint64_t node = 0;
    int64_t timeout_ms = 0;
    std::vector<std::string> ephemerals{};  // the first ten
    JSON_FIELDS(id, address, node, timeout_ms, ephemerals)
};
struct SessionsView {
    std::vector<SessionRow> sessions;
    std::string next;
    JSON_FIELDS(sessions, next)
};

// The reply is the JSON of a view.
kv::Reply take_survey(Tree& tree, const Survey& survey);

}  // namespace asterias::zookeeper
