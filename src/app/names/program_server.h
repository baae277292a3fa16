// app/names/program_server.h: an HTTP server that runs a program for each request.
// 1. A connection carries one request, and has a thread.
// 2. A body is read only when its program may start, so the concurrency bounds the memory.
// Threading: one owner, and threads of its own.
#pragma once

#include <atomic>
#include <list>
#include <semaphore>
#include <string>
#include <string_view>
#include <thread>

#include "app/cli/guarded_program.h"
#include "app/names/commands.h"
#include "app/names/limits.def"
#include "base/time.h"
#include "runtime/epoll/system.h"

namespace asterias::app {

// Runs a program once, with an input, and collects its output.
// 1. The program has a process group of its own, so Ctrl-C in the terminal does not reach it.
// 2. When the call returns, no process of that group is left.
// Threading: any thread.
struct ProgramRun {
    enum class End : unsigned char { Exited, NotStarted, TooLate, TooMuch };
    End end = End::NotStarted;
    int exit_code = 0;  // as a shell reports it
    std::string output{};
};

// `deadline` is a value of uptime(). Setting `aborts` ends the run as if it had timed out.
ProgramRun run_once(const Launch& launch, std::string_view input, Duration deadline,
                    const std::atomic<bool>& aborts);

class ProgramServer {
public:
    // `options` outlives the server.
    explicit ProgramServer(const ServiceRunOptions& options)
        : options_(options), places_(options.concurrency) {}

    // Returns the bound address, including the port. Errors: InvalidArgument, Unavailable.
    Result<port::Address> listen(const port::Address& address);
    // Accepts the pending connections, and those that arrive within `time`.
    void accept_for(Duration time);
    // Refuses new connections. Requests that were already accepted continue.
    void close() { listener_.reset(); }
    // Kills the programs that are serving requests.
    void abort() { aborts_ = true; }
    size_t requests();

private:
    class Exchange;
    struct Visit {
        std::atomic<bool> has_ended{false};
        std::jthread thread;
    };

    const ServiceRunOptions& options_;
    runtime::Fd listener_;
    std::counting_semaphore<> places_;  // limits how many programs run at once
    std::atomic<bool> aborts_{false};
    std::list<Visit> visits_;  // declared last, because its threads use the other members
};

}  // namespace asterias::app
