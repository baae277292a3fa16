// wire/admin/users.h: the replies of /v1/user and /v1/audit. Only the reply that makes a token has
// a secret.
#pragma once

#include "wire/admin/fields.h"

namespace asterias::admin {

struct Token {
    std::string id;
    int64_t created = 0, expires = 0;  // seconds since 1970; 0 for never
    JSON_FIELDS(id, created, expires)
};

struct User {
    std::string name;
    std::string source;  // "cluster", "file" (of the node's settings) or "built-in"
    bool enabled = false, no_password = false;
    uint64_t passwords = 0;
    std::vector<std::string> subjects{};
    std::vector<Token> tokens{};
    std::vector<std::string> roles{};  // "writer", or "writer~shop:*"
    std::string rules{};               // its own, besides those of its roles
    uint64_t connections = 0;          // of a stored user, to the node that answers
    uint64_t connections_max = 0, commands_per_second = 0;
    std::vector<std::string> scram{};  // the mechanisms, such as "SCRAM-SHA-256"
    JSON_FIELDS(name, source, enabled, no_password, passwords, subjects, tokens, roles, rules,
                connections, connections_max, commands_per_second, scram)
};

struct Role {
    std::string name;
    bool built_in = false;
    std::string rules;
    JSON_FIELDS(name, built_in, rules)
};

struct Users {
    bool open = false;  // a client needs no password
    std::vector<User> users{};
    std::vector<Role> roles{};
    std::vector<std::string> acls{}, quotas{};  // Kafka's, in the words of an ACL file
    std::optional<std::string> next{};  // `after` for the next page of users, if there is one
    JSON_FIELDS(open, users, roles, acls, quotas, next)
};

struct UserChange {
    std::string name;
    uint64_t edits = 0;
    bool open = false;
    std::optional<std::string> token{}, token_id{};
    std::optional<std::vector<std::string>> left_out{};  // by an import, as sentences
    JSON_FIELDS(name, edits, open, token, token_id, left_out)
};

struct AuditEvent {
    int64_t time_ms = 0;
    std::string kind, user, from, door, what, detail;
    uint64_t count = 0;
    int64_t last_ms = 0;
    uint64_t node = 0;
    JSON_FIELDS(time_ms, kind, user, from, door, what, detail, count, last_ms, node)
};

struct AuditEvents {
    std::vector<AuditEvent> events;     // the oldest first
    std::vector<uint64_t> unreached{};  // nodes that the command line could not ask
    JSON_FIELDS(events, unreached)
};

}  // namespace asterias::admin
