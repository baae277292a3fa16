#include "runtime/sandbox/walls.h"

#include <fcntl.h>
#include <filesystem>
#include <grp.h>
#include <poll.h>
#include <pwd.h>
#include <ranges>
#include <sched.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

namespace asterias::sandbox {
namespace {

namespace fs = std::filesystem;
using runtime::errno_fail, runtime::Fd;

constexpr int kLockTries = 100, kLockPauseMs = 50;
constexpr const char* kSystemFolders[] = {"/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64"};
// The rest of /etc may hold secrets. A name that ends with a star is a beginning.
constexpr std::string_view kSharedSettings[] = {
    "alternatives", "fonts",         "gai.conf",    "group",    "host.conf",
    "hosts",        "java*",         "ld.so*",      "locale*",  "localtime",
    "mime.types",   "nsswitch.conf", "os-release",  "passwd",   "perl",
    "protocols",    "python3*",      "resolv.conf", "services", "timezone"};

struct Mount {
    std::string source, target;
    bool is_writable = false;
};

struct Account {
    uid_t user;
    gid_t group;
};

bool lies_in(const fs::path& path, const fs::path& top) {
    return std::ranges::mismatch(top, path).in1 == top.end();
}

// Empty if it does not exist.
fs::path real_path(const std::string& path) {
    std::error_code error;
    return fs::canonical(path, error);
}

// Nothing if the worker is not root, and so cannot become another user.
Result<std::optional<Account>> account_of(const std::string& name) {
    if (::geteuid() != 0) return std::nullopt;
    const passwd* entry = ::getpwnam(name.c_str());  // NOLINT(concurrency-mt-unsafe): one thread
    if (!entry || entry->pw_uid == 0)
        return fail(Errc::InvalidArgument,
                    "the setting jobs-user needs a user other than root, and not '" + name + "'");
    return Account{entry->pw_uid, entry->pw_gid};
}

// A link may not lead out of what the operator allows.
Result<Mount> readable(const Policy& policy, const std::string& path) {
    const fs::path real = real_path(path);
    if (real.empty()) return fail(Errc::NotFound, path + " does not exist on this node");
    if (std::ranges::none_of(policy.allowed, [&](const std::string& top) {
            const fs::path real_top = real_path(top + "/");
            return !real_top.empty() && lies_in(real, real_top);
        }))
        return fail(Errc::InvalidArgument, path + " leads out of the setting jobs-paths");
    if (lies_in(real, "/proc"))
        return fail(Errc::InvalidArgument,
                    path + " would show the processes of the node; name another folder");
    for (const std::string& hidden : policy.hidden)
        if (const fs::path own = real_path(hidden);
            !own.empty() && (lies_in(own, real) || lies_in(real, own)))
            return fail(Errc::InvalidArgument,
                        path + " would show files of the node itself; name another folder");
    return Mount{real, path};
}

// The lock keeps a copy out until the processes of the one before it are gone.
Result<Mount> lasting(const Plan& plan, const std::optional<Account>& account, Fd& lock) {
    const std::string path = plan.policy.directories + "/" + plan.directory;
    for (const std::string& folder : {plan.policy.directories, path})
        if (::mkdir(folder.c_str(), S_IRWXU) != 0 && errno != EEXIST)
            return errno_fail(errno, "make " + folder);
    if (account && ::chown(path.c_str(), account->user, account->group) != 0)
        return errno_fail(errno, "give " + path + " to the user of programs");
    lock = Fd(::open((path + ".lock").c_str(), O_CREAT | O_RDONLY | O_CLOEXEC, S_IRUSR | S_IWUSR));
    if (!lock.valid()) return errno_fail(errno, "open " + path + ".lock");
    for (int tries = 0; ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0; ++tries) {
        if (tries == kLockTries) return fail(Errc::Conflict, "another copy still uses " + path);
        ::poll(nullptr, 0, kLockPauseMs);
    }
    return Mount{real_path(path), "/data", true};
}

// The user of programs may not be able to reach a source through the folders above it. So root
// mounts each below a /tmp that only this worker sees, if it has the right to mount.
Result<> bring_within_reach(std::vector<Mount>& mounts) {
    if (mounts.empty() || ::unshare(CLONE_NEWNS) != 0) return {};
    if (::mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) != 0)
        return errno_fail(errno, "make the mounts of the worker private");
    std::vector<Fd> sources;
    for (const Mount& mount : mounts)
        if (!sources.emplace_back(::open(mount.source.c_str(), O_PATH | O_CLOEXEC)).valid())
            return errno_fail(errno, "open " + mount.source);
    if (::mount("tmpfs", "/tmp", "tmpfs", MS_NOSUID | MS_NODEV, "mode=755") != 0)
        return errno_fail(errno, "mount a private /tmp");
    for (size_t i = 0; i < mounts.size(); ++i) {
        const std::string from = "/proc/self/fd/" + std::to_string(sources[i].get());
        const std::string to = "/tmp/" + std::to_string(i);
        std::error_code error;
        const int made = fs::is_directory(from, error) ? ::mkdir(to.c_str(), S_IRWXU)
                                                       : ::mknod(to.c_str(), S_IFREG, 0);
        if (made != 0 || ::mount(from.c_str(), to.c_str(), nullptr, MS_BIND | MS_REC, nullptr) != 0)
            return errno_fail(errno, "mount " + mounts[i].source);
        mounts[i].source = to;
    }
    return {};
}

Result<std::string> find_bubblewrap() {
    const char* given = std::getenv("PATH");  // NOLINT(concurrency-mt-unsafe): one thread
    for (const auto folder : std::views::split(std::string_view(given ? given : "/usr/bin"), ':')) {
        std::string path = std::string(std::string_view(folder)) + "/bwrap";
        if (path.starts_with('/') && ::access(path.c_str(), X_OK) == 0) return path;
    }
    return fail(Errc::NotFound, "bwrap is not installed; run apt install bubblewrap on the node");
}

// All are open at once, so that they differ.
Result<std::vector<uint16_t>> free_ports(size_t count) {
    const runtime::SocketAddress any = *runtime::numeric_address({"*"});
    std::vector<Fd> sockets;
    std::vector<uint16_t> ports;
    while (ports.size() < count) {
        const Fd& socket = sockets.emplace_back(::socket(any.family(), SOCK_STREAM, 0));
        if (!socket.valid() || ::bind(socket.get(), any.get(), any.size) != 0)
            return errno_fail(errno, "find a free port");
        ports.push_back(runtime::local_address(socket.get()).to_address().port);
    }
    return ports;
}

void add(Walls& walls, std::initializer_list<std::string> words) {
    walls.arguments.insert(walls.arguments.end(), words);
}

void add_system(Walls& walls, const Policy& policy) {
    std::error_code error;
    for (const char* folder : kSystemFolders)
        if (const fs::path target = fs::read_symlink(folder, error); !error)
            add(walls, {"--symlink", target, folder});
        else
            add(walls, {"--ro-bind-try", folder, folder});
    for (const auto& entry : fs::directory_iterator("/etc", error)) {
        const std::string name = entry.path().filename();
        if (std::ranges::any_of(kSharedSettings, [&](std::string_view shared) {
                return shared.ends_with('*') ? name.starts_with(shared.substr(0, shared.size() - 1))
                                             : name == shared;
            }))
            add(walls, {"--ro-bind-try", entry.path(), entry.path()});
    }
    for (const char* path : {"/etc/ssl/certs", "/etc/ssl/openssl.cnf"})
        add(walls, {"--ro-bind-try", path, path});
    for (const std::string& hidden : policy.hidden) {
        const fs::path own = real_path(hidden);
        if (std::ranges::none_of(kSystemFolders, [&](auto* top) { return lies_in(own, top); }))
            continue;
        if (fs::is_directory(own, error))
            add(walls, {"--tmpfs", own, "--remount-ro", own});
        else
            add(walls, {"--ro-bind", "/dev/null", own});
    }
}

void add_variables(Walls& walls, const Plan& plan) {
    add(walls, {"--clearenv", "--setenv", "PATH", "/usr/local/bin:/usr/bin:/bin", "--setenv",
                "HOME", "/work", "--setenv", "LANG", "C.UTF-8"});
    for (const auto& [name, value] : plan.environment)
        add(walls, {"--setenv", name, value.str()});
    for (size_t i = 0; i < walls.ports.size(); ++i)
        add(walls, {"--setenv", i == 0 ? "PORT" : "PORT_" + std::to_string(i + 1),
                    std::to_string(walls.ports[i])});
}

}  // namespace

Result<Fd> file_with(std::string_view content) {
    Fd file(::memfd_create("asterias", MFD_CLOEXEC));
    if (!file.valid() ||
        ::pwrite(file.get(), content.data(), content.size(), 0) != std::ssize(content))
        return errno_fail(errno, "write a file in memory");
    return file;
}

Result<Walls> prepare_walls(const Plan& plan) {
    Walls walls{.ports = TRY(free_ports(plan.ports))};
    const auto account = TRY(account_of(plan.policy.user));
    std::vector<Mount> mounts;
    mounts.reserve(plan.paths.size() + 1);
    for (const std::string& path : plan.paths)
        mounts.push_back(TRY(readable(plan.policy, path)));
    if (!plan.directory.empty()) mounts.push_back(TRY(lasting(plan, account, walls.lock)));
    // Without user namespaces of its own, a program cannot mount memory that nobody counts.
    add(walls, {"--unshare-user", "--disable-userns", "--unshare-pid", "--unshare-ipc",
                "--unshare-cgroup-try", "--die-with-parent", "--new-session", "--cap-drop", "ALL"});
    if (!plan.has_network) add(walls, {"--unshare-net"});
    add_system(walls, plan.policy);
    if (account) {
        TRY(bring_within_reach(mounts));
        if (::setgroups(0, nullptr) != 0 || ::setgid(account->group) != 0 ||
            ::setuid(account->user) != 0)
            return errno_fail(errno, "become the user " + plan.policy.user);
    }
    walls.bubblewrap = TRY(find_bubblewrap());
    add(walls, {"--proc", "/proc", "--dev", "/dev"});
    for (const char* folder : kMemoryFolders)
        add(walls, {"--size", std::to_string(plan.memory_bytes), "--tmpfs", folder});
    for (const Mount& mount : mounts)
        add(walls, {mount.is_writable ? "--bind" : "--ro-bind", mount.source, mount.target});
    for (const auto& [name, content] : plan.inputs) {
        const Fd& file = walls.files.emplace_back(TRY(file_with(content.view())));
        add(walls, {"--perms", "0755", "--file", std::to_string(file.get()), "/work/" + name});
    }
    add(walls, {"--remount-ro", "/dev", "--remount-ro", "/", "--chdir", "/work"});
    add_variables(walls, plan);
    return walls;
}

}  // namespace asterias::sandbox
