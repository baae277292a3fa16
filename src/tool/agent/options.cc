#include "tool/agent/options.h"

#include <algorithm>
#include <fstream>
#include <sstream>
#include <sys/stat.h>
#include <thread>
#include <unistd.h>

#include "client/console/text_file.h"
#include "facet/names/address.h"
#include "runtime/agent/shared_keys.h"
#include "runtime/agent/sockets.h"

namespace asterias::agent {
namespace {

Result<port::Address> with_port(const std::string& text, uint16_t usual) {
    if (names::Ip::parse(text)) return port::Address{text, usual};
    auto address = port::Address::parse(text, usual);
    if (!address || text.contains('/'))
        return fail(Errc::InvalidArgument, "'" + text + "' is not HOST or HOST:PORT");
    return address;
}

Result<port::Address> numeric_of(const std::string& text, uint16_t usual) {
    const auto all = app::resolve(TRY(with_port(text, usual)));
    if (!all) return fail(Errc::InvalidArgument, all.error().context);
    return all->front().to_address();
}

names::Ip ip_of(const port::Address& address) {
    return names::Ip::parse(address.host).value_or(names::Ip{});
}

// Returns the local address that routes to the first reachable seed. Loopback seeds are tried last,
// since a machine's own name often resolves to loopback.
Result<std::string> own_host(std::vector<port::Address> seeds) {
    std::ranges::partition(seeds, [](auto& seed) { return !ip_of(seed).is_loopback(); });
    for (const port::Address& seed : seeds)
        if (auto host = runtime::host_towards(*runtime::numeric_address(seed))) return host;
    return fail(Errc::InvalidArgument,
                "no host of --join can be resolved and reached now, so the address of this agent "
                "is not known. Give it to --bind");
}

}  // namespace

Result<std::vector<std::string>> read_keys(const std::string& path) {
    const auto text = app::read_text_file(path);
    if (!text) return fail(Errc::InvalidArgument, "--key-file: " + text.error().context);
    std::vector<std::string> keys;
    std::istringstream lines(*text);
    size_t number = 1;
    for (std::string line; std::getline(lines, line); ++number) {
        std::string word;
        if (!(std::istringstream(line) >> word) || word[0] == '#') continue;
        const auto key = json::from_base64(word);
        if (!key || key->size() != runtime::kSharedKeyBytes)
            return fail(Errc::InvalidArgument,
                        "line " + std::to_string(number) + " of " + path +
                            " is not 32 bytes in base64. Create a key with asterias peers key new");
        if (std::ranges::count(keys, *key) == 0) keys.push_back(*key);
    }
    if (keys.empty() || keys.size() > kSharedKeysMax)
        return fail(Errc::InvalidArgument, path + " must have 1 to 4 keys (agent-keys-max)");
    return keys;
}

Result<std::vector<port::Address>> seeds_of(const Options& options) {
    std::vector<port::Address> seeds;
    for (const std::string& text : options.join)
        if (const auto all = app::resolve(TRY(with_port(text, kUsualPort))))
            for (const runtime::SocketAddress& each : *all)
                seeds.push_back(each.to_address());
    return seeds;
}

Result<AgentAddress> place_of(const Options& options) {
    const auto needs_key = [] {
        return fail(Errc::InvalidArgument,
                    "beyond loopback, agents need a key. Create one with asterias peers key new "
                    "> FILE, and give the same key to each agent with --key-file FILE");
    };
    const auto is_allowed = [&](const port::Address& address) {
        return !options.key_file.empty() || ip_of(address).is_loopback();
    };
    const auto seeds = TRY(seeds_of(options));
    if (!std::ranges::all_of(seeds, is_allowed)) return needs_key();
    std::string bind = options.bind;
    if (bind.empty()) bind = options.join.empty() ? "127.0.0.1" : TRY(own_host(seeds));
    const port::Address bound = TRY(numeric_of(bind, options.port));
    Member self{.name = options.name, .site = options.site, .address = bound};
    if (!options.advertise.empty())
        self.address = TRY(numeric_of(options.advertise, bound.port));
    else if (!ip_of(bound).is_unicast() && !options.join.empty())
        self.address.host = TRY(own_host(seeds));
    if (!is_allowed(bound) || !is_allowed(self.address)) return needs_key();
    if (ip_of(bound).is_loopback() && !ip_of(self.address).is_loopback())
        return fail(Errc::InvalidArgument, "--advertise also needs --bind, such as --bind 0.0.0.0");
    if (char host[256] = {}; self.name.empty() && ::gethostname(host, sizeof host - 1) == 0)
        self.name = std::string(host).substr(0, 63);
    self.tags = TRY(changed({}, options.tags));
    return AgentAddress{bound, TRY(member_of(card_of(self)))};
}

bool is_own_file(const std::string& path) {
    struct stat file{}, folder{};
    if (::lstat(path.c_str(), &file) != 0 ||
        ::stat(path.substr(0, path.rfind('/') + 1).c_str(), &folder) != 0)
        return false;
    // Check the owner only in sticky directories, since some file systems give all files one owner.
    const bool is_foreign = (folder.st_mode & S_ISVTX) != 0 && file.st_uid != ::geteuid();
    return S_ISREG(file.st_mode) && file.st_nlink == 1 && !is_foreign;
}

Labels measure_machine() {
    Labels labels{{"cores", std::to_string(std::thread::hardware_concurrency())}};
    if (std::string load; std::ifstream("/proc/loadavg") >> load) labels["load"] = load;
    std::ifstream memory("/proc/meminfo");
    for (std::string word; memory >> word;)
        if (uint64_t kib = 0; word == "MemAvailable:" && memory >> kib)
            labels["memory-available"] = std::to_string(kib / 1024);
    return labels;
}

}  // namespace asterias::agent
