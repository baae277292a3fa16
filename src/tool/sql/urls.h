// tool/sql/urls.h: the connection strings of a database, in the form that each driver reads.
// With TLS, a node cannot read the name of the database, so the host name chooses the server.
// Threading: pure functions.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "port/net.h"

namespace asterias::sql {

enum class Driver : uint8_t { Libpq, Jdbc, Node, Pgx };
inline constexpr std::pair<Driver, std::string_view> kDrivers[] = {
    {Driver::Libpq, "libpq"}, {Driver::Jdbc, "jdbc"}, {Driver::Node, "node"}, {Driver::Pgx, "pgx"}};

// Where clients reach a server.
struct Entrance {
    struct Port {
        port::Address address;
        std::string numeric_host;
    };
    std::vector<Port> ports{};
    bool needs_tls = false;
    bool is_of_oldest = false;  // the oldest server gets the clients that name no other server
    std::string dns_zone{};     // without the last dot, or empty if no node has a DNS port
    bool has_own_host = false;  // the host of the ports chooses the right server as it is

    // Only libpq can send one host name and connect to another address.
    bool needs_host_name() const { return needs_tls && !is_of_oldest && !has_own_host; }
};

// No member has a character that a URL would have to escape.
struct Account {
    std::string database, user, password;  // the password may be empty
};

std::string url_of(Driver driver, const Entrance& entrance, const Account& account);

}  // namespace asterias::sql
