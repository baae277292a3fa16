#include "tool/spark/site.h"

#include <cstdlib>
#include <filesystem>
#include <ranges>

#include "client/console/text_file.h"
#include "client/console/version.h"
#include "client/profile.h"
#include "runtime/epoll/tls/certificates.h"
#include "tool/spark/package.h"
#include "wire/admin/status.h"

namespace asterias::spark {
namespace {

namespace fs = std::filesystem;

constexpr uint64_t kSparkProcessesMax = 4096;  // Java starts threads for each core
constexpr const char* kHowToInstall =
    "Install Spark 4.1 in the same folder on each node, for example with\n"
    "  micromamba create -p /opt/spark -c conda-forge pyspark=4.1 openjdk=21\n"
    "Then start the nodes with --jobs --jobs-paths /opt/spark, and use --home /opt/spark";

std::string variable(const char* name) {
    const char* value = std::getenv(name);
    return value ? value : "";
}

// The folder above the one in PATH that has spark-submit.
std::string home_by_path() {
    const std::string folders = variable("PATH");
    std::error_code error;
    for (const auto folder : std::views::split(folders, ':')) {
        const fs::path bin{std::string_view(folder)};
        if (fs::exists(bin / "spark-submit", error)) return (bin / "..").string();
    }
    return "";
}

Result<Pass> pass_in(const std::string& path) {
    const json::Value found = json::parse_or_null(TRY(app::read_small_file(path)));
    Pass pass{found.string("secret"), found.string("home"), found.string("masters")};
    if (pass.secret.empty() || pass.home.empty() || pass.masters.empty())
        return fail(Errc::InvalidArgument, path + " is damaged");
    return pass;
}

}  // namespace

SparkOutcome<Site> Site::enter(const app::AccessOptions& access, const app::Caller& caller) {
    Site site(TRY(app::JobClient::make(access, caller)), caller);
    const admin::NodeStatus status = TRY(site.jobs_.cluster_status());
    for (const auto& member : status.members)
        if (auto address = port::Address::parse(member.door)) site.nodes_.push_back(*address);
    if (site.nodes_.empty()) site.nodes_.push_back(site.jobs_.doors().present());
    const std::string profile = app::profile_path(access.profile == "none" ? "" : access.profile);
    std::string cluster = status.cluster;
    std::erase_if(cluster, [](unsigned char letter) { return !std::isalnum(letter); });
    const fs::path folder = profile.empty() ? fs::path(variable("HOME")) / ".config/asterias"
                                            : fs::path(profile).parent_path();
    site.pass_path_ = (folder / ("spark-" + cluster)).string();
    return site;
}

// Only the nodes need Spark, so a folder that is named need not exist on this machine.
SparkOutcome<std::string> Site::find_home(const std::string& given) const {
    std::string home = given.empty() ? variable("SPARK_HOME") : given;
    if (home.empty()) home = home_by_path();
    if (home.empty())
        return fail(
            app::kRefused,
            std::string("Spark was found neither by SPARK_HOME nor in PATH. ") + kHowToInstall);
    std::error_code error;
    home = fs::absolute(home, error).lexically_normal().string();
    if (home.size() > 1 && home.ends_with('/')) home.pop_back();
    return home;
}

SparkOutcome<bool> Site::is_running(const std::string& name) {
    const std::string state = TRY(jobs_.show(name)).string("state");
    return !state.empty() && state != "ended";
}

SparkOutcome<Pass> Site::read_pass() const {
    const auto pass = pass_in(pass_path_);
    if (pass) return *pass;
    return fail(app::kRefused, "the secret of this Spark is missing: " + pass.error().context +
                                   ". Copy " + pass_path_ +
                                   " from where asterias spark up ran, or run down and up");
}

SparkOutcome<Pass> Site::write_pass(std::string home, std::string masters) const {
    const auto earlier = pass_in(pass_path_);
    Pass pass{earlier ? earlier->secret : runtime::random_hex(32), std::move(home),
              std::move(masters)};
    const auto text = json::Object()
                          .add("secret", pass.secret)
                          .add("home", pass.home)
                          .add("masters", pass.masters);
    const auto written = app::write_private_file(pass_path_, text.text() + "\n");
    if (!written) return fail(app::kFailed, written.error().context);
    return pass;
}

job::Spec program_of(const std::string& role, const Pass& pass, uint64_t memory_bytes) {
    job::Spec spec{.command = {"sh", ".start.sh", role, pass.home, pass.masters},
                   .demand = {.memory_bytes = memory_bytes},
                   .processes = kSparkProcessesMax,
                   .has_network = true};
    if (pass.home != "/usr" && !pass.home.starts_with("/usr/")) spec.demand.paths = {pass.home};
    if (!pass.secret.empty()) spec.secrets.push_back({"ASTERIAS_SPARK_SECRET", pass.secret});
    for (const auto& [name, text] : package())
        spec.inputs.push_back(
            {(name.ends_with(".py") ? ".asterias-" : ".") + name, Bytes::literal(text)});
    return spec;
}

}  // namespace asterias::spark
