#include "tool/transfer/stop_signal.h"

#include <atomic>
#include <csignal>

namespace asterias::app {
namespace {
std::atomic<bool> stop_asked = false;  // the handler may run on any thread
}  // namespace

void catch_first_stop_signal() {
    struct sigaction action{};
    action.sa_handler = [](int) {
        stop_asked = true;
        std::signal(SIGINT, SIG_DFL);
        std::signal(SIGTERM, SIG_DFL);
    };
    action.sa_flags = SA_RESTART;
    for (const int signal : {SIGINT, SIGTERM})
        ::sigaction(signal, &action, nullptr);
}

bool is_stop_asked() { return stop_asked; }

}  // namespace asterias::app
