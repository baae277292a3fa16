// client/console/version.h: the program's version and its exit codes.
#pragma once

#include <span>
#include <string>
#include <utility>

// Like TRY, for a function that returns an exit code. The error of `expr` is such a code, and its
// reason has been printed.
#define TRY_OR_EXIT(expr)                                    \
    __extension__({                                          \
        auto&& step_result_ = (expr);                        \
        if (!step_result_) return int{step_result_.error()}; \
        std::move(step_result_).value();                     \
    })

namespace asterias::app {

inline constexpr int kDone = 0;
inline constexpr int kFailed = 1;
inline constexpr int kUsage = 2;
inline constexpr int kUnreachable = 3;
inline constexpr int kCheckFailed = 4;
inline constexpr int kRefused = 5;

struct ExitCode {
    int code;
    const char* means;
};
// What help, the manual and docs/reference/cli.md say of them.
std::span<const ExitCode> exit_codes();

std::string version();

}  // namespace asterias::app
