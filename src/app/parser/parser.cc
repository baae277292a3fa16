#include "app/parser/parser.h"

#include <cstdio>

#include <CLI/CLI.hpp>

#include "app/config/settings.h"
#include "client/login.h"
#include "tool/transfer/transfer.h"

namespace asterias::app {

// The callback of a command runs before that of its parent.
void Parser::on(CLI::App& command, Action action) {
    command.callback([this, own = std::move(action)] {
        if (!chosen) chosen = own;
    });
}

void Parser::add_common(CLI::App& command, bool& json, AccessOptions& access) {
    command.add_flag("--json", json, "Print JSON");
    declare_door(command, access);
}

void finish_declarations(CLI::App& command, AccessOptions& access) {
    if (command.get_option_no_throw("--node-address") && !command.get_option_no_throw("--user"))
        declare_door(command, access, false);
    for (CLI::Option* option : command.get_options())
        if (option->get_type_name().contains(":TIME"))
            option->type_name("TIME")->get_validator(0)->description("");
    for (CLI::App* below : command.get_subcommands({}))
        finish_declarations(*below, access);
}

CLI::App& add_family(CLI::App& parent, const std::string& name, const std::string& what) {
    return *parent.add_subcommand(name, what)->require_subcommand(1);
}

// CLI::Range takes nan for a number in it.
CLI::Validator seconds_from(double least, double most) {
    return {[=](std::string& text) -> std::string {
                double value = -1;
                if (!CLI::detail::lexical_cast(text, value)) {
                    const auto millis = config::millis_of(text);
                    value = millis ? static_cast<double>(*millis) / 1000 : -1;
                }
                if (value >= least && value <= most) {
                    text = std::to_string(value);
                    return "";
                }
                char range[64];
                std::snprintf(range, sizeof range, "takes seconds from %g to %g, not '", least,
                              most);
                return range + text + "'; a time may have a unit, such as 500ms, 30s or 2h";
            },
            "TIME"};
}

CLI::Validator time_in(Duration unit) {
    return {[each = static_cast<uint64_t>(unit / milliseconds(1))](std::string& text) {
                if (text.find_first_not_of("0123456789") == text.npos) return std::string();
                const auto millis = config::millis_of(text);
                if (!millis) return "takes a time such as 500ms, 30s or 2h, not '" + text + "'";
                text = std::to_string(*millis / each + (*millis % each != 0));
                return std::string();
            },
            "TIME"};
}

CLI::Validator size_between(const char* least, const char* most) {
    return {[=](std::string& text) -> std::string {
                const auto bytes = config::bytes_of(text);
                if (!bytes || bytes < config::bytes_of(least) || bytes > config::bytes_of(most))
                    return std::string("takes a size from ") + least + " to " + most + ", not '" +
                           text + "'";
                text = std::to_string(*bytes);
                return "";
            },
            ""};
}

std::string not_empty(const std::string& word) { return word.empty() ? "the value is empty" : ""; }

void declare_door(CLI::App& command, AccessOptions& access, bool nodes) {
    const char* const group = "Connection";
    if (nodes)
        command
            .add_option("--node,--node-address", access.nodes,
                        "HOST:PORT of a node (its Redis or HTTP port), or of several, separated by "
                        "commas; if a node fails, the next one is used")
            ->default_str("127.0.0.1:6379")
            ->group(group);
    command.add_option("--profile", access.profile, kProfileHelp)->group(group);
    command.add_option("--user", access.user, "Name of the user to log in as")
        ->capture_default_str()
        ->group(group);
    command
        .add_option(
            "--password-file", access.password_file,
            "File whose first line is the password; by default, ASTERIAS_PASSWORD is used, or "
            "you are asked on the terminal")
        ->group(group);
    command.add_flag("--tls", access.tls, "Use TLS; every other --tls option implies this")
        ->group(group);
    command
        .add_option(
            "--tls-ca", access.tls_ca,
            "Certificate authorities (CAs) that may have issued the node's certificate (PEM "
            "file); by default, those of the system")
        ->group(group);
    command
        .add_option("--tls-name", access.tls_name,
                    "Name that the certificate must contain, instead of the address")
        ->group(group);
    command
        .add_flag("--tls-no-verify", access.tls_no_verify,
                  "Accept any certificate; an attacker on the network can then read and change "
                  "everything")
        ->group(group);
    command
        .add_option("--tls-cert", access.tls_cert, "Certificate to present to the node (PEM file)")
        ->group(group);
    command.add_option("--tls-key", access.tls_key, "Private key for --tls-cert (PEM file)")
        ->group(group);
    for (CLI::Option* option : command.get_options())
        if (option->get_group() == group)
            option->each([&access, option](const std::string&) {
                access.names_user = access.names_user || option->check_lname("user");
                choose_login(access);
            });
}

void declare_http_door(CLI::App& command, std::string& address, bool numbers) {
    command
        .add_option(
            numbers ? "--node-address" : "--node,--node-address", address,
            "HOST:PORT of any node (its Redis or HTTP port), or of several, separated by commas; "
            "the first node that answers is used")
        ->default_str("127.0.0.1:8080 to 8086");
}

void declare_link(CLI::App& command, TransferOptions& options) {
    command
        .add_option("--timeout", options.timeout_s,
                    "Seconds to keep trying while the cluster is unavailable")
        ->capture_default_str()
        ->transform(seconds_from(0, 1e6));
    declare_door(command, options.access);
}

}  // namespace asterias::app
