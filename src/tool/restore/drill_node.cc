#include "tool/restore/drill_node.h"

#include <csignal>
#include <cstring>
#include <fcntl.h>
#include <fstream>
#include <netinet/in.h>
#include <sys/prctl.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/databases.h"
#include "client/console/text.h"
#include "client/login.h"
#include "tool/backup/backup_cluster.h"

namespace asterias::app {

Result<std::unique_ptr<DrillNode>> DrillNode::start(RestoreOptions& options) {
    std::unique_ptr<DrillNode> self(new DrillNode);
    self->directory_ = TRY(ScratchDirectory::make());
    TRY(self->check_room());
    const std::string data = self->directory_->path() + "/node";
    const std::string profile = self->directory_->path() + "/profile";
    const std::string resp = TRY(self->reserve_port());
    const std::string http = TRY(self->reserve_port());
    const std::string peer = TRY(self->reserve_port());
    TRY(self->spawn({"asterias", "init", "--data", data, "--nodes", "1", "--shards", "1",
                     "--secure", "--host", "127.0.0.1", "--http-port", http, "--peer-port", peer,
                     "--profile", profile}));
    if (int status = 0; ::waitpid(std::exchange(self->pid_, 0), &status, 0) < 0 || status != 0)
        return self->failure("cannot be created");
    // These limits take any backup. The small cache spares a machine that also runs a node.
    TRY(self->spawn({"asterias", "serve", "--data", data, "--resp-port", resp, "--http-port", http,
                     "--peer-port", peer, "--databases", std::to_string(kFirstApplicationDatabase),
                     "--key-bytes-max", std::to_string(kv::kKeyBytesMax), "--cache", "128MiB"}));
    ::unsetenv("ASTERIAS_PASSWORD");  // it would override the profile
    options.link.access = {.nodes = "127.0.0.1:" + resp, .profile = profile};
    choose_login(options.link.access);
    const std::string named = TRY(nodes_to_ask(""));
    const port::Address address = TRY(port::Address::parse(named));
    for (const Patience patience(options); !http_get(address, "/readyz", seconds(5));) {
        TRY(self->check_running());
        if (!patience.pause()) return self->failure("does not become ready");
    }
    return self;
}

DrillNode::~DrillNode() {
    if (pid_ <= 0) return;
    ::kill(pid_, SIGKILL);
    ::waitpid(pid_, nullptr, 0);
}

Result<> DrillNode::check_running() {
    if (pid_ > 0 && ::waitpid(pid_, nullptr, WNOHANG) == 0) return {};
    pid_ = 0;
    return failure("has ended");
}

Result<> DrillNode::check_room() const {
    constexpr uint64_t kFreeBytesLeast = 448 << 20;  // a file system of 512 MiB offers this much
    struct statvfs disk{};
    if (::statvfs(directory_->path().c_str(), &disk) != 0) return {};
    const uint64_t bytes = uint64_t{disk.f_bavail} * disk.f_frsize;
    if (bytes >= kFreeBytesLeast) return {};
    return fail(Errc::Io, "the temporary directory " + directory_->path() + " has only " +
                              size_text(bytes) +
                              " free. A drill needs 512 MiB and room for the data, so name another "
                              "directory with --temp-dir");
}

// SO_REUSEADDR comes after the bind, so the node can listen at a port that no other process gets.
Result<std::string> DrillNode::reserve_port() {
    const int socket = ports_.emplace_back(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)).get();
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    auto* const general = reinterpret_cast<sockaddr*>(&address);
    socklen_t size = sizeof address;
    const int on = 1;
    if (::bind(socket, general, size) != 0 || ::getsockname(socket, general, &size) != 0 ||
        ::setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0)
        return fail(Errc::Io,
                    std::string("no port on 127.0.0.1 can be used: ") + std::strerror(errno));
    return std::to_string(ntohs(address.sin_port));
}

// The environment may have the settings of a real node, such as the cluster that it joins.
Result<> DrillNode::spawn(std::vector<std::string> words) {
    std::vector<char*> arguments, environment;
    arguments.reserve(words.size() + 1);
    for (std::string& word : words)
        arguments.push_back(word.data());
    for (char** entry = environ; *entry; ++entry)
        if (const std::string_view text = *entry;
            !text.starts_with("ASTERIAS_") && !text.starts_with("NOTIFY_SOCKET="))
            environment.push_back(*entry);
    arguments.push_back(nullptr);
    environment.push_back(nullptr);
    const std::string path = directory_->path() + "/log";
    const runtime::Fd log(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600));
    const pid_t parent = ::getpid();
    pid_ = log.get() < 0 ? -1 : ::fork();
    if (pid_ < 0)
        return fail(Errc::Io,
                    std::string("the temporary node cannot start: ") + std::strerror(errno));
    if (pid_ > 0) return {};
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    ::dup2(log.get(), STDOUT_FILENO);
    ::dup2(log.get(), STDERR_FILENO);
    if (::getppid() == parent) ::execve("/proc/self/exe", arguments.data(), environment.data());
    ::_exit(127);
}

std::unexpected<Error> DrillNode::failure(const std::string& what) const {
    std::ifstream log(directory_->path() + "/log");
    std::string last;
    for (std::string line; std::getline(log, line);)
        if (!line.empty()) last = line;
    return fail(Errc::Io, "the temporary node " + what + ". Its log ends with: " + last);
}

}  // namespace asterias::app
