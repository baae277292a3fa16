// client/console/version.h: the program's version and its exit codes.
#pragma once

#include <span>
#include <string>
#include <utility>

#define TRY_OR_RETURN_(expr, code) \
    __extension__({                \
        auto&& step_ = (expr);     \
        if (!step_) return code;   \
        std::move(step_).value();  \
    })
// Like TRY, for a function that returns an exit code. The error of `expr` is such a code, and its
// reason has been printed.
#define TRY_OR_EXIT(expr) TRY_OR_RETURN_(expr, int{step_.error()})
// The same for a Result whose error is a wrong use of the command. It prints that error.
#define TRY_USAGE(caller, expr) TRY_OR_RETURN_(expr, (caller).fail(kUsage, step_.error().context))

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
