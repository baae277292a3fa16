#include "app/server/jobs.h"

#include "app/config/memory.h"
#include "app/server/keys/key_files.h"
#include "runtime/epoll/system.h"
#include "runtime/sandbox/launcher.h"
#include "tool/sql/keeper.h"

namespace asterias::app {
namespace {

// Service instances need a numeric address.
std::string address_for_programs(const config::Settings& settings) {
    const port::Address given{settings.advertise.empty() ? settings.host : settings.advertise};
    if (const auto numeric = runtime::numeric_address(given)) return numeric->to_address().host;
    const auto found = runtime::resolve_name(given);
    return found ? found->front().to_address().host : given.host;
}

class KeeperReplacer final : public port::Launcher {
public:
    explicit KeeperReplacer(std::unique_ptr<port::Launcher> next) : next_(std::move(next)) {}

    Result<std::unique_ptr<port::Child>> launch(port::Launch launch,
                                                port::ChildHandler& handler) override {
        sql::replace_early_keeper(launch);
        return next_->launch(std::move(launch), handler);
    }

private:
    const std::unique_ptr<port::Launcher> next_;
};

}  // namespace

edge_job::Options job_options(const config::Settings& settings, const std::string& settings_file,
                              node::NodeShard& member, port::Shard& shard) {
    edge_job::Options options = settings.jobs;
    options.membership = [&member] {
        edge_job::Membership now;
        const auto known = member.known_catalogue();
        for (const catalogue::Member& one : known->nodes) {
            now.nodes.push_back(one.node.value);
            now.is_drained |= one.node == member.context().identity.node &&
                              one.state != catalogue::NodeState::Active;
        }
        return now;
    };
    if (!options.is_on) return options;
    if (options.memory_bytes == 0) options.memory_bytes = memory_allowed() / 2;
    options.host = address_for_programs(settings);
    options.launcher = std::make_shared<KeeperReplacer>(sandbox::make_launcher(
        shard,
        {.user = options.user,
         .nice = options.nice,
         .directories = settings.data + "/programs",
         .allowed = edge_job::read_paths(options.paths).value(),
         .hidden = {settings.data, settings_file, settings.tls_key, settings.aclfile,
                    settings.audit_file, settings.access_log, settings.master_key_file},
         .marks = {"identity/lock", "asterias-backups"},
         .published = settings.tls_cert.empty() ? KeyFiles(settings.data).public_folder() : ""}));
    return options;
}

}  // namespace asterias::app
