// app/cli/calls/program_run.h: runs a program once, with an input, and collects its output.
// 1. The program has a process group of its own, so Ctrl-C in the terminal does not reach it.
// 2. When the call returns, no process of that group is left.
// Threading: any thread.
#pragma once

#include <atomic>
#include <string>
#include <string_view>
#include <utility>

#include "app/cli/launch.h"
#include "base/time.h"

namespace asterias::app {

inline constexpr size_t kProgramBodyBytesMax = 16 * 1024 * 1024;  // service-run-bytes-max

struct ProgramRun {
    enum class End : unsigned char { Exited, NotStarted, TooLate, TooMuch };
    End end = End::NotStarted;
    int exit_code = 0;  // as a shell reports it
    std::string output{};
};

// `deadline` is an uptime(). The run also ends as too late once `aborts` is set.
ProgramRun run_once(const Launch& launch, std::string_view input, Duration deadline,
                    const std::atomic<bool>& aborts);

// Owns a file descriptor, or none if its number is negative.
class Descriptor {
public:
    explicit Descriptor(int number = -1) : number_(number) {}
    Descriptor(Descriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
    Descriptor& operator=(Descriptor other) {
        std::swap(number_, other.number_);
        return *this;
    }
    ~Descriptor();
    int number() const { return number_; }
    bool is_open() const { return number_ >= 0; }

private:
    int number_;
};

}  // namespace asterias::app
