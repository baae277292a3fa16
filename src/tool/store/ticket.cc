#include "tool/store/ticket.h"

#include <algorithm>
#include <array>
#include <cctype>

#include "base/ascii.h"
#include "base/text.h"
#include "tool/store/remote.h"
#include "wire/reader.h"
#include "wire/writer.h"

namespace asterias::app {
namespace {

constexpr uint8_t kTicketFormat = 1;
constexpr std::array<std::string_view, 10> kRemoteTypes = {
    "s3",    "b2",     "azureblob", "gcs", "google cloud storage",
    "swift", "webdav", "sftp",      "ftp", "smb"};

bool has_only(std::string_view text, std::string_view signs) {
    return !text.empty() && std::ranges::all_of(text, [signs](unsigned char c) {
        return std::isalnum(c) || signs.contains(static_cast<char>(c));
    });
}

Result<> check_remote(const std::string& name, const Ticket::Settings& settings) {
    const auto refuse = [&name](const std::string& why) {
        return fail(Errc::InvalidArgument, "the rclone remote " + name + " " + why);
    };
    const auto type = settings.find("type");
    if (type == settings.end()) return refuse("does not exist. Set it up with rclone config");
    if (std::ranges::count(kRemoteTypes, type->second) == 0)
        return refuse("has the type " + without_controls(type->second) +
                      ". A schedule takes a directory, or a remote of the type s3, b2, azureblob, "
                      "gcs, swift, webdav, sftp, ftp or smb");
    for (const auto& [key, value] : settings) {
        // rclone receives the keys in upper case, so TYPE would stand for the type.
        if (!has_only(key, "_") || lower_case(key) != key || value.contains('\0'))
            return refuse("has an invalid setting");
        if (key.contains("command") || key == "ssh" || key == "unix_socket")
            return refuse("has the setting " + key +
                          ", which names a program or a socket. The nodes take no such setting");
    }
    return {};
}

}  // namespace

std::string Ticket::rclone_path() const {
    return "store" + target.substr(target.find(':', kRclonePrefix.size()));
}

std::vector<std::string> Ticket::rclone_variables() const {
    std::vector<std::string> variables;
    for (const auto& [key, value] : remote)
        variables.push_back("RCLONE_CONFIG_STORE_" + upper_case(key) + "=" + value);
    return variables;
}

Result<> check_ticket(const Ticket& ticket) {
    const std::string& target = ticket.target;
    if (without_controls(target) != target)
        return fail(Errc::InvalidArgument, "the name of the store has control characters");
    if (encode(ticket).size() > kTicketBytesMax)
        return fail(Errc::InvalidArgument,
                    "the settings of the store exceed 64 KiB (schedule-ticket-bytes-max)");
    if (!is_remote(target)) {
        if (target.starts_with('/') && ticket.remote.empty()) return {};
        return fail(Errc::InvalidArgument, "the directory of the store must be absolute");
    }
    const std::string name = remote_name(target);
    // Users see the target, so it may not be one of rclone's connection strings, which have keys.
    if (!has_only(name, "_-. +@"))
        return fail(Errc::InvalidArgument,
                    "a schedule takes the name of a remote, without settings. Set up the remote "
                    "with rclone config, and write rclone:REMOTE:PATH");
    return check_remote(name, ticket.remote);
}

std::unique_ptr<Store> store_of(const Ticket& ticket, Duration timeout) {
    if (!is_remote(ticket.target)) return directory_store(ticket.target, true);
    return served_store({.path = ticket.rclone_path(),
                         .variables = ticket.rclone_variables(),
                         .is_s3 = is_s3(ticket.remote),
                         .needs_hard_delete = needs_hard_delete(ticket.remote)},
                        timeout);
}

Bytes encode(const Ticket& ticket) {
    wire::Writer out;
    out.u8(kTicketFormat).bytes(ticket.target).bytes(ticket.header).bytes(ticket.secret);
    for (const auto& [key, value] : ticket.remote)
        out.bytes(key).bytes(value);
    return out.take();
}

Result<Ticket> decode_ticket(const Bytes& bytes) {
    wire::Reader in(bytes);
    if (const uint8_t format = in.u8(); in.ok() && format != kTicketFormat)
        return fail(Errc::Unsupported, "the keys of the store have format " +
                                           std::to_string(format) +
                                           ", which this node cannot read");
    Ticket ticket{in.bytes().str(), in.bytes(), in.bytes()};
    while (in.ok() && !in.at_end())
        ticket.remote.insert({in.bytes().str(), in.bytes().str()});
    if (!in.ok()) return fail(Errc::Corrupt, "the keys of the store are damaged");
    TRY(check_ticket(ticket));
    return ticket;
}

}  // namespace asterias::app
