#include "client/login.h"

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <mutex>
#include <sys/stat.h>

#include "client/console/secret.h"
#include "client/console/text_file.h"

namespace asterias::app {
namespace {

constexpr std::string_view kPemBegin = "-----BEGIN ", kEquals = " = ";
constexpr const char* kProfileHeading =
    "# A profile of the command line of Asterias. Keep it private.\n";
constexpr const char* kNoProfilePath = "the profile needs a file. Name one with --profile FILE";

struct ProfileField {
    std::string_view name;
    std::string Profile::* value;
};
constexpr std::array<ProfileField, 6> kProfileFields{{{"node", &Profile::nodes},
                                                      {"user", &Profile::user},
                                                      {"password", &Profile::password},
                                                      {"tls-name", &Profile::tls_name},
                                                      {"tls-cert", &Profile::tls_cert},
                                                      {"tls-key", &Profile::tls_key}}};

std::string variable_or_empty(const char* name) {
    const char* value = ::getenv(name);
    return value ? value : "";
}

std::string named_profile(const std::string& given) {
    return given.empty() ? variable_or_empty("ASTERIAS_PROFILE") : given;
}

struct Login {
    std::mutex mutex;
    const AccessOptions* options = nullptr;
    std::optional<Result<Access>> access;
    bool asked = false;
    bool decided = false, may_be_new = false;  // of the profile
    std::optional<Profile> profile;            // if it applies
    std::string further_authorities;

    AccessOptions given() const { return options ? *options : AccessOptions(); }
};

Login& the_login() {
    static Login kept;
    return kept;
}

Result<std::shared_ptr<tls::ClientContext>> context_of(const AccessOptions& o,
                                                       const std::string& flags) {
    if (o.tls_cert.empty() != o.tls_key.empty())
        return fail(Errc::InvalidArgument,
                    flags + "tls-cert and " + flags + "tls-key must be used together");
    if (!o.tls && !o.tls_no_verify && o.tls_ca.empty() && o.tls_name.empty() && o.tls_cert.empty())
        return nullptr;
    // OpenSSL writes without MSG_NOSIGNAL.
    std::signal(SIGPIPE, SIG_IGN);
    return tls::ClientContext::make({.verify = !o.tls_no_verify,
                                     .ca_file = o.tls_ca,
                                     .name = o.tls_name,
                                     .cert_file = o.tls_cert,
                                     .key_file = o.tls_key});
}

bool is_on_this_machine(const port::Address& address) {
    return address.host == "localhost" || address.host == "::1" || address.host.starts_with("127.");
}

// Whether the option or the variable names a file.
bool is_profile_named(const std::string& given) { return !named_profile(given).empty(); }

bool applies(const Profile& profile, const AccessOptions& given, const std::string& named) {
    if (named.empty() || is_profile_named(given.profile)) return true;
    if (given.tls_no_verify || !given.tls_ca.empty()) return false;
    const auto asked = parse_addresses(named), listed = parse_addresses(profile.nodes);
    if (!asked || !listed) return false;
    return std::ranges::all_of(*asked, [&](const port::Address& address) {
        return std::ranges::count(*listed, address) > 0 ||
               (!profile.authority.empty() && !is_on_this_machine(address));
    });
}

AccessOptions filled(AccessOptions options, const Profile& profile) {
    if (!options.names_user) options.user = profile.user;
    options.tls = options.tls || profile.tls;
    if (options.tls_ca.empty() && !profile.authority.empty())
        options.tls_ca = profile_path(options.profile);
    if (options.tls_name.empty()) options.tls_name = profile.tls_name;
    if (options.tls_cert.empty() && options.tls_key.empty()) {
        options.tls_cert = profile.tls_cert;
        options.tls_key = profile.tls_key;
    }
    return options;
}

AccessOptions options_in_force(const Login& kept) {
    return kept.profile ? filled(kept.given(), *kept.profile) : kept.given();
}

// The stored password goes only to a node that is verified as the profile says.
Result<Access> first_access(const Login& kept) {
    Access access = TRY(access_of(options_in_force(kept), {}));
    if (kept.profile && access.password.empty() && access.user == kept.profile->user &&
        !kept.given().tls_no_verify)
        access.password = kept.profile->password;
    return access;
}

std::string absolute_or_empty(const std::string& path) {
    std::error_code ignored;
    return path.empty() ? "" : std::filesystem::absolute(path, ignored).string();
}

Result<Access> kept_access(bool needs_password) {
    Login& kept = the_login();
    const std::lock_guard lock(kept.mutex);
    if (!kept.access) kept.access = first_access(kept);
    Result<Access>& access = *kept.access;
    if (needs_password && access && access->password.empty() && !std::exchange(kept.asked, true))
        access->password = ask_secret("Password of " + access->user).value_or("");
    return access;
}

}  // namespace

std::string profile_path(const std::string& given) {
    if (const std::string named = named_profile(given); !named.empty())
        return named == "none" ? "" : named;
    if (const std::string folder = variable_or_empty("XDG_CONFIG_HOME"); !folder.empty())
        return folder + "/asterias/profile";
    const std::string home = variable_or_empty("HOME");
    return home.empty() ? "" : home + "/.config/asterias/profile";
}

std::string text_of(const Profile& profile) {
    std::string text = kProfileHeading;
    for (const auto& [name, value] : kProfileFields)
        if (!(profile.*value).empty())
            text += std::string(name) + std::string(kEquals) + profile.*value + "\n";
    return text + (profile.tls ? "tls = true\n" : "") + profile.authority;
}

Result<Profile> parse_profile(std::string_view text) {
    Profile profile;
    for (size_t number = 1; !text.empty() && !text.starts_with(kPemBegin); ++number) {
        const std::string_view line = text.substr(0, text.find('\n'));
        text.remove_prefix(std::min(line.size() + 1, text.size()));
        const size_t equals = line.find(kEquals);
        const auto field =
            std::ranges::find(kProfileFields, line.substr(0, equals), &ProfileField::name);
        if (line == "tls = true")
            profile.tls = true;
        else if (equals != line.npos && field != kProfileFields.end())
            profile.*field->value = line.substr(equals + kEquals.size());
        else if (!line.empty() && !line.starts_with('#'))
            return fail(Errc::InvalidArgument,
                        "line " + std::to_string(number) +
                            " is not NAME = VALUE with node, user, password, tls, tls-name, "
                            "tls-cert or tls-key");
    }
    profile.authority = text;
    profile.tls = profile.tls || !text.empty();
    if (profile.nodes.empty())
        return fail(Errc::InvalidArgument, "the line node = HOST:PORT is missing");
    return profile;
}

Result<Profile> read_profile(const std::string& path) {
    const std::string saved = TRY(read_small_file(path));
    // In a profile that no editor has converted, a carriage return belongs to a password of 0.3.0.
    const auto text =
        saved.starts_with(kProfileHeading) ? Result<std::string>(saved) : plain_text(saved);
    if (!text) return fail(Errc::InvalidArgument, path + " " + text.error().context);
    auto profile = parse_profile(*text);
    if (!profile) return fail(Errc::InvalidArgument, path + ": " + profile.error().context);
    struct stat facts{};
    if (!profile->password.empty() && ::stat(path.c_str(), &facts) == 0 && (facts.st_mode & 077))
        return fail(Errc::InvalidArgument,
                    path + " has a password that other users may read. Run chmod 600 " + path);
    return profile;
}

Result<void> write_profile(const std::string& path, const Profile& profile) {
    if (path.empty()) return fail(Errc::InvalidArgument, kNoProfilePath);
    return write_private_file(path, text_of(profile));
}

Result<void> expect_no_profile(const std::string& path) {
    if (path.empty()) return fail(Errc::InvalidArgument, kNoProfilePath);
    struct stat facts{};
    if (::stat(path.c_str(), &facts) != 0) return {};
    return fail(Errc::AlreadyExists, "the profile " + path +
                                         " exists, and may hold the only password of another "
                                         "cluster. Rename it, or name a new file with --profile");
}

Result<Access> access_of(const AccessOptions& options, const LoginNames& names) {
    Access access{.user = options.user};
    access.tls = TRY(context_of(options, names.flags));
    if (!options.password_file.empty()) {
        auto password = password_in(options.password_file);
        if (!password)
            return fail(Errc::InvalidArgument,
                        names.flags + "password-file " + password.error().context);
        access.password = std::move(*password);
    } else if (const char* password = ::getenv(names.variable)) {
        access.password = password;
    }
    return access;
}

void choose_login(const AccessOptions& options) { the_login().options = &options; }

Result<std::string> nodes_to_ask(const std::string& named) {
    Login& kept = the_login();
    const std::lock_guard lock(kept.mutex);
    const AccessOptions given = kept.given();
    if (const std::string path = profile_path(given.profile);
        !std::exchange(kept.decided, true) && !path.empty()) {
        const bool is_named = is_profile_named(given.profile);
        std::error_code ignored;  // a home that cannot be entered has no profile
        if (std::filesystem::exists(path, ignored) || (is_named && !kept.may_be_new)) {
            auto profile = read_profile(path);
            if (!profile) return fail(Errc::InvalidArgument, "profile " + profile.error().context);
            if (applies(*profile, given, named)) kept.profile = std::move(*profile);
        }
    }
    return named.empty() && kept.profile ? kept.profile->nodes : named;
}

void allow_new_profile() { the_login().may_be_new = true; }
std::string login_profile_path() { return profile_path(the_login().given().profile); }
bool uses_profile() { return the_login().profile.has_value(); }

Result<Profile> profile_of_login(const std::string& nodes) {
    const Access access = TRY(login());
    const AccessOptions options = options_in_force(the_login());
    std::string authority;
    if (!options.tls_ca.empty()) authority = TRY(read_text_file(options.tls_ca));
    authority.erase(0, authority.find("-----BEGIN "));
    if (!authority.empty() && !authority.ends_with('\n')) authority += '\n';
    if (const std::string& more = the_login().further_authorities; !authority.contains(more))
        authority += more;
    return Profile{.nodes = nodes,
                   .user = access.user,
                   .password = access.password,
                   .tls = access.tls != nullptr,
                   .authority = std::move(authority),
                   .tls_name = options.tls_name,
                   .tls_cert = absolute_or_empty(options.tls_cert),
                   .tls_key = absolute_or_empty(options.tls_key)};
}

void log_in_with_profile(const Profile& profile) {
    Login& kept = the_login();
    const std::lock_guard lock(kept.mutex);
    kept.profile = profile;
    kept.access = access_of(filled({.profile = kept.given().profile}, profile), {});
    if (*kept.access) (*kept.access)->password = profile.password;
}

void trust_authority(const std::string& certificates) {
    login().value().tls->trust(certificates);
    the_login().further_authorities += certificates;
}

void log_in_as(const std::string& user, const std::string& password) {
    Login& kept = the_login();
    const std::lock_guard lock(kept.mutex);
    Access& access = kept.access.value().value();
    access.user = user;
    access.password = password;
}

Result<Access> login() { return kept_access(false); }
Result<Access> login_with_password() { return kept_access(true); }

}  // namespace asterias::app
