#include "client/profile.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <sys/stat.h>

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

}  // namespace

bool is_profile_named(const std::string& given) { return !named_profile(given).empty(); }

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

}  // namespace asterias::app
