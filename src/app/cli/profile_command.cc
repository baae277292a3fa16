// asterias profile: shows or creates the file with the login that the other commands use.
#include <cstdio>

#include "app/cli/commands.h"
#include "client/console/json_output.h"
#include "client/login.h"

namespace asterias::app {
namespace {

int show_profile(const std::string& path, const Profile& profile, const Caller& caller) {
    if (caller.json)
        print_json(json::Object()
                       .add("file", path)
                       .add("nodes", profile.nodes)
                       .add("user", profile.user)
                       .add("tls", profile.tls));
    else
        std::printf("file   %s\nnodes  %s\nuser   %s\ntls    %s\n", path.c_str(),
                    profile.nodes.c_str(), profile.user.c_str(), profile.tls ? "yes" : "no");
    return kDone;
}

int save_profile(const ProfileOptions& options, const std::string& path, const Caller& caller) {
    if (options.access.tls_no_verify)
        return caller.fail(kUsage, "a profile always verifies the node. Use --tls-ca FILE");
    if (const auto free = expect_no_profile(path); !free)
        return caller.fail(kRefused, free.error().context);
    allow_new_profile();
    auto doors = TRY_OR_EXIT(RedisDoors::make(options.access, caller));
    TRY_OR_EXIT(doors.enter());
    const auto profile = TRY_USAGE(caller, profile_of_login(options.access.nodes));
    const auto written = write_profile(path, profile);
    if (!written) return caller.fail(kFailed, written.error().context);
    return show_profile(path, profile, caller);
}

}  // namespace

int run_profile(const ProfileOptions& options) {
    const Caller caller{"profile", "--node", options.json};
    const std::string path = profile_path(options.access.profile);
    if (options.op == "save") return save_profile(options, path, caller);
    const auto profile = read_profile(path);
    if (!profile && profile.error().code == Errc::NotFound)
        return caller.fail(kCheckFailed, "there is no profile " + path +
                                             ". Create one with asterias profile save");
    if (!profile) return caller.fail(kUsage, profile.error().context);
    if (options.op == "show") return show_profile(path, *profile, caller);
    const bool authority = options.op == "authority";
    const std::string& value = authority ? profile->authority : profile->password;
    if (value.empty()) return caller.fail(kCheckFailed, path + " has no " + options.op);
    if (options.json)
        print_json(json::Object().add(options.op, value));
    else
        std::printf("%s%s", value.c_str(), authority ? "" : "\n");
    return kDone;
}

}  // namespace asterias::app
