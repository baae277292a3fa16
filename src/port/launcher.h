// port/launcher.h: starts the programs of users, each in a sandbox. Implementations:
// runtime/sandbox (processes) and sim/world/programs (in virtual time).
// 1. A program and all its processes end when its Child is destroyed, and when the node dies.
// 2. They do not run behind its deadline, even if the node is stopped or busy. They are frozen
//    until they get a later deadline, or they end.
// 3. Nothing runs without its sandbox. The Ending then says why there was none.
// Threading: one shard. No callback runs inside a call of this interface.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/bytes.h"
#include "base/result.h"
#include "base/time.h"

namespace asterias::port {

struct Launch {
    std::vector<std::string> command;
    std::vector<std::pair<std::string, std::string>> environment{};
    std::vector<std::pair<std::string, Bytes>> inputs{};  // files of its working directory
    std::vector<std::string> paths{};                     // of the machine, which it may read
    std::string directory{};  // the name of a directory that lasts, or empty; without a slash
    uint64_t memory_bytes = 0, processes = 0;  // of all its processes together
    bool has_network = false;
    size_t ports = 0;  // free ones that it is told
    Instant deadline{};
    uint64_t disk_bytes = 0;  // of the directory
    bool erases = false;      // no command runs, and the directories `directory`.* are deleted
    // Processor time of all its processes, in thousandths of a core, or 0 for no limit. If the
    // machine cannot keep this limit, the program does not run.
    uint64_t millicpus = 0;
};

struct Ending {
    std::optional<int> exit_code{};  // as a shell reports it; nothing if it did not run to an end
    std::string reason{};            // empty if the program has ended by itself
};

class ChildHandler {
public:
    virtual void on_started(std::vector<uint16_t> ports) = 0;
    // The program listens on the first of its ports.
    virtual void on_listening() = 0;
    virtual void on_output(bool is_error, const Bytes& bytes) = 0;
    // The last call, behind all output. It may not destroy the Child.
    virtual void on_ended(Ending ending) = 0;

protected:
    ~ChildHandler() = default;
};

class Child {
public:
    virtual ~Child() = default;
    virtual void set_deadline(Instant deadline) = 0;
    // Asks the program to end, and kills it after `grace`. A later call can only shorten that.
    virtual void stop(Duration grace) = 0;
    // While it is paused, the handler is not called, and the program soon waits in its writes.
    virtual void pause(bool is_paused) = 0;
};

class Launcher {
public:
    virtual ~Launcher() = default;
    // The handler outlives the Child. Errors: Limit (no process or descriptor is left),
    // Unsupported (the machine cannot limit processor time).
    virtual Result<std::unique_ptr<Child>> launch(Launch launch, ChildHandler& handler) = 0;
};

}  // namespace asterias::port
