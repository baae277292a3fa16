#include "tool/sql/urls.h"

#include <algorithm>

#include "base/text.h"
#include "facet/sql/servers.h"

namespace asterias::sql {
namespace {

std::string host_name_of(std::string database, const std::string& zone) {
    std::ranges::replace(database, '_', '-');
    return database + (zone.empty() ? std::string(kHostEnding) : ".sql." + zone);
}

std::vector<std::string> hosts_of(Driver driver, const Entrance& entrance,
                                  const std::string& database) {
    std::vector<std::string> hosts;
    for (const Entrance::Port& one : entrance.ports) {
        port::Address address = one.address;
        if (driver == Driver::Libpq && entrance.needs_tls && !entrance.has_own_host)
            address.host = database + std::string(kHostEnding);
        else if (entrance.needs_host_name())
            address.host = host_name_of(database, entrance.dns_zone);
        if (driver == Driver::Libpq || std::ranges::count(hosts, address.describe()) == 0)
            hosts.push_back(address.describe());
        if (driver == Driver::Node) break;  // it takes only one host
    }
    return hosts;
}

// The server's certificate is self-signed, so channel binding has to prove the server. JDBC ignores
// an option that it does not know, whereas pgx would send it to the server, which refuses it.
std::string tls_options_of(Driver driver, const Entrance& entrance) {
    if (driver == Driver::Jdbc) return "&sslmode=require&channelBinding=require";
    if (driver == Driver::Node) return "?sslmode=no-verify";
    if (driver == Driver::Pgx) return "?sslmode=require";
    if (entrance.has_own_host) return "?sslmode=require&channel_binding=require";
    std::vector<std::string> addresses;
    addresses.reserve(entrance.ports.size());
    for (const Entrance::Port& one : entrance.ports)
        addresses.push_back(one.numeric_host);
    return "?hostaddr=" + join_text(addresses, ",") + "&sslmode=require&channel_binding=require";
}

}  // namespace

std::string url_of(Driver driver, const Entrance& entrance, const Account& account) {
    const auto& [database, user, password] = account;
    const std::string place = join_text(hosts_of(driver, entrance, database), ",") + "/" + database;
    const std::string options = entrance.needs_tls ? tls_options_of(driver, entrance) : "";
    if (driver == Driver::Jdbc)
        return "jdbc:postgresql://" + place + "?user=" + user + "&password=" + password + options;
    return "postgresql://" + user + (password.empty() ? "" : ":" + password) + "@" + place +
           options;
}

}  // namespace asterias::sql
