#include "client/options.h"

#include "client/login.h"

namespace asterias::app {
namespace {

cli::Option& for_login(cli::Option& option, AccessOptions& access) {
    return option.group(kConnectionGroup).then([&](const std::string&) {
        access.names_user |= option.names[0] == "--user";
        choose_login(access);
    });
}

}  // namespace

cli::Option& add_profile_option(cli::Command& command, AccessOptions& access) {
    return command.option(
        "--profile", access.profile,
        "File with the nodes, certificate authority and user of a cluster, or none; by default, "
        "ASTERIAS_PROFILE or ~/.config/asterias/profile");
}

void add_login_options(cli::Command& command, AccessOptions& access) {
    const auto add = [&](const char* name, auto& variable, const char* help) -> cli::Option& {
        return for_login(command.option(name, variable, help), access);
    };
    for_login(add_profile_option(command, access), access);
    add("--user", access.user, "Name of the user to log in as").shows_default();
    add("--password-file", access.password_file,
        "File whose first line is the password; by default, ASTERIAS_PASSWORD is used, or you are "
        "asked on the terminal");
    add("--tls", access.tls, "Use TLS; every other --tls option implies this");
    add("--tls-ca", access.tls_ca,
        "Certificate authorities (CAs) that may have issued the node's certificate (PEM file); by "
        "default, those of the system");
    add("--tls-name", access.tls_name,
        "Name that the certificate must contain, instead of the address");
    add("--tls-no-verify", access.tls_no_verify,
        "Accept any certificate; an attacker on the network can then read and change everything");
    add("--tls-cert", access.tls_cert, "Certificate to present to the node (PEM file)");
    add("--tls-key", access.tls_key, "Private key for --tls-cert (PEM file)");
}

void add_node_options(cli::Command& command, AccessOptions& access) {
    cli::Option& node =
        command.option("--node,--node-address", access.nodes,
                       "HOST:PORT of a node (its Redis or HTTP port), or of several, separated by "
                       "commas; if a node fails, the next one is used");
    for_login(node, access).by_default("127.0.0.1:6379");
    add_login_options(command, access);
}

void add_http_node_option(cli::Command& command, std::string& address, std::string_view names) {
    command
        .option(names, address,
                "HOST:PORT of any node (its Redis or HTTP port), or of several, separated by "
                "commas; the first node that answers is used")
        .by_default("127.0.0.1:8080 to 8086");
}

}  // namespace asterias::app
