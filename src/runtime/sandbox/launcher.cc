#include "runtime/sandbox/launcher.h"

#include <csignal>
#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/epoll/net.h"
#include "runtime/sandbox/cgroup.h"

namespace asterias::sandbox {
namespace {

constexpr Duration kReapingLook = milliseconds(200);
constexpr size_t kWorkerFrameBytesMost = size_t{1024} * 1024;

uint64_t nanoseconds_of(Instant instant) {
    return static_cast<uint64_t>((instant - Instant()) / std::chrono::nanoseconds(1));
}

// The worker has a session of its own, so that a terminal does not stop it with the node.
Result<pid_t> spawn_worker(const runtime::Fd& socket) {
    posix_spawn_file_actions_t files;
    ::posix_spawn_file_actions_init(&files);
    ::posix_spawn_file_actions_adddup2(&files, socket.get(), STDIN_FILENO);
    for (const int output : {STDOUT_FILENO, STDERR_FILENO})
        ::posix_spawn_file_actions_addopen(&files, output, "/dev/null", O_WRONLY, 0);
    ::posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    posix_spawnattr_t how;
    ::posix_spawnattr_init(&how);
    sigset_t signals;
    ::sigemptyset(&signals);
    ::posix_spawnattr_setsigmask(&how, &signals);
    ::sigfillset(&signals);
    ::posix_spawnattr_setsigdefault(&how, &signals);
    ::posix_spawnattr_setflags(&how,
                               POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | POSIX_SPAWN_SETSID);
    std::string name = "asterias", word(kWorkerWord);
    char* const words[] = {name.data(), word.data(), nullptr};
    pid_t pid = 0;
    const int error = ::posix_spawn(&pid, "/proc/self/exe", &files, &how, words, environ);
    ::posix_spawnattr_destroy(&how);
    ::posix_spawn_file_actions_destroy(&files);
    if (error != 0) return runtime::errno_fail(error, "start a worker");
    return pid;
}

class Workers final : public port::Launcher {
public:
    Workers(runtime::EpollNet& net, Policy policy)
        : net_(net), policy_(std::move(policy)), cgroup_(claim_cgroup(policy_.cgroup)) {}
    ~Workers() override { net_.shard().timers().cancel(timer_); }

    Result<std::unique_ptr<port::Child>> launch(port::Launch launch,
                                                port::ChildHandler& handler) override;
    // The socket of this worker is closed, so it ends soon.
    void reap(pid_t pid) {
        leaving_.push_back(pid);
        if (!timer_) reap_later();
    }

private:
    void reap_later() {
        timer_ = net_.shard().timers().after(kReapingLook, [this] {
            timer_ = {};
            std::erase_if(leaving_,
                          [](pid_t pid) { return ::waitpid(pid, nullptr, WNOHANG) != 0; });
            if (cgroup_) remove_ended_cgroups(*cgroup_);
            if (!leaving_.empty()) reap_later();
        });
    }

    runtime::EpollNet& net_;
    const Policy policy_;
    const Result<std::string> cgroup_;
    std::vector<pid_t> leaving_;
    port::TimerId timer_{};
};

class WorkerLink final : public port::Child, private port::ConnectionHandler {
public:
    WorkerLink(Workers& workers, pid_t pid, std::unique_ptr<port::Connection> connection,
               port::ChildHandler& handler)
        : workers_(workers), pid_(pid), handler_(handler), connection_(std::move(connection)) {
        connection_->start(*this);
    }
    ~WorkerLink() override { workers_.reap(pid_); }

    void send(const Message& message) {
        if (!has_ended_) connection_->out().append(frame_of(message));
    }
    void set_deadline(Instant deadline) override {
        send({Message::Kind::Deadline, nanoseconds_of(deadline)});
    }
    void stop(Duration grace) override {
        send({Message::Kind::Stop, static_cast<uint64_t>(grace / milliseconds(1))});
    }
    void pause(bool is_paused) override {
        if (std::exchange(is_paused_, is_paused) != is_paused && !has_ended_)
            connection_->pause_reading(is_paused);
    }

private:
    port::Consumed on_data(const Bytes& available) override {
        size_t used = 0;
        while (!has_ended_ && !is_paused_) {
            const std::string_view rest = available.view().substr(used);
            const size_t size = frame_bytes(rest);
            if (size <= kWorkerFrameBytesMost && size > rest.size()) return {used, size};
            const auto message = size <= kWorkerFrameBytesMost ? message_in(rest) : std::nullopt;
            used += size;
            message ? take(*message) : on_end_of_stream();
        }
        return {has_ended_ ? available.size() : used};
    }
    void take(const Message& message) {
        if (message.kind == Message::Kind::Started) handler_.on_started(message.ports);
        if (message.kind == Message::Kind::Listening) handler_.on_listening();
        if (message.kind == Message::Kind::Output)
            handler_.on_output(message.number == STDERR_FILENO, message.bytes);
        if (message.kind == Message::Kind::Ended) end({message.number, message.bytes.str()});
    }
    // A sandbox that is half made would wait for ever, with the lock of its directory. It is still
    // in the process group of the worker, whose number is not free before the worker is reaped.
    void on_end_of_stream() override {
        if (!has_ended_) ::kill(-pid_, SIGKILL);
        end({.reason = "its worker process was killed"});
    }
    void on_closed(const Error&) override { on_end_of_stream(); }
    void end(port::Ending ending) {
        if (!std::exchange(has_ended_, true)) handler_.on_ended(std::move(ending));
    }

    Workers& workers_;
    const pid_t pid_;
    port::ChildHandler& handler_;
    bool has_ended_ = false, is_paused_ = false;
    const std::unique_ptr<port::Connection> connection_;
};

Result<std::unique_ptr<port::Child>> Workers::launch(port::Launch launch,
                                                     port::ChildHandler& handler) {
    if (launch.millicpus && !cgroup_)
        return fail(Errc::Unsupported,
                    "--cpus needs a cgroup v2, but " + cgroup_.error().context +
                        ". Install the drop-in /usr/share/asterias/jobs.conf or set jobs-cgroup, "
                        "and restart the node. Or run the job without --cpus");
    Plan plan{.policy = policy_,
              .command = std::move(launch.command),
              .paths = std::move(launch.paths),
              .directory = std::move(launch.directory),
              .memory_bytes = launch.memory_bytes,
              .processes = launch.processes,
              .ports = launch.ports,
              .has_network = launch.has_network,
              .deadline_ns = nanoseconds_of(launch.deadline),
              .disk_bytes = launch.disk_bytes,
              .erases = launch.erases,
              .millicpus = launch.millicpus,
              .cgroup = cgroup_.value_or("")};
    for (const auto& [name, value] : launch.environment)
        plan.environment.push_back({name, Bytes::copy(value)});
    for (const auto& [name, content] : launch.inputs)
        plan.inputs.push_back({name, content});
    int ends[2];
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) != 0)
        return runtime::errno_fail(errno, "make the socket of a worker");
    runtime::Fd own(ends[0]);
    const runtime::Fd other(ends[1]);
    auto connection =
        TRY(runtime::Socket::make(net_, std::move(own), *runtime::numeric_address({"localhost"})))
            ->admit(nullptr);
    const pid_t pid = TRY(spawn_worker(other));
    auto link = std::make_unique<WorkerLink>(*this, pid, std::move(connection), handler);
    link->send({.kind = Message::Kind::Start, .bytes = members::encode(plan)});
    return link;
}

}  // namespace

std::unique_ptr<port::Launcher> make_launcher(port::Shard& shard, Policy policy) {
    return std::make_unique<Workers>(dynamic_cast<runtime::EpollNet&>(shard.net()),
                                     std::move(policy));
}

}  // namespace asterias::sandbox
