#include "app/server/children/own_command.h"

#include <algorithm>
#include <csignal>
#include <fcntl.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "app/config/contradictions.h"
#include "app/server/gateways.h"

namespace asterias::app {

OwnCommand::OwnCommand(std::vector<std::string> words, std::vector<std::string> variables)
    : output_(::memfd_create("asterias-child", MFD_CLOEXEC)) {
    std::vector<char*> arguments(words.size() + 1), environment(variables.size());
    const auto text_of = [](std::string& word) { return word.data(); };
    std::ranges::transform(words, arguments.begin(), text_of);
    std::ranges::transform(variables, environment.begin(), text_of);
    for (char** one = environ; *one; ++one) {
        const auto replaces = [one](const std::string& own) {
            return std::string_view(*one).starts_with(own.substr(0, own.find('=') + 1));
        };
        if (std::ranges::none_of(variables, replaces)) environment.push_back(*one);
    }
    environment.push_back(nullptr);
    posix_spawn_file_actions_t files;
    ::posix_spawn_file_actions_init(&files);
    for (const int stream : {STDOUT_FILENO, STDERR_FILENO})
        ::posix_spawn_file_actions_adddup2(&files, output_.get(), stream);
    ::posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    ::posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
    posix_spawnattr_t how;  // its mask of signals is empty
    ::posix_spawnattr_init(&how);
    ::posix_spawnattr_setflags(&how, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK);
    error_ = ::posix_spawn(&pid_, kThisProgram, &files, &how, arguments.data(), environment.data());
    ::posix_spawnattr_destroy(&how);
    ::posix_spawn_file_actions_destroy(&files);
}

OwnCommand::~OwnCommand() {
    if (pid_ > 0) ::kill(-pid_, SIGKILL);
    has_ended(true);
}

bool OwnCommand::has_ended(bool waits) {
    if (pid_ > 0 && TEMP_FAILURE_RETRY(::waitpid(pid_, &status_, waits ? 0 : WNOHANG)) != 0)
        pid_ = 0;
    return pid_ <= 0;
}

std::string OwnCommand::output() const {
    if (error_ != 0) return runtime::errno_error(error_, "start a child process").context;
    std::string text(std::max<off_t>(::lseek(output_.get(), 0, SEEK_END), 0), '\0');
    text.resize(std::max<ssize_t>(::pread(output_.get(), text.data(), text.size(), 0), 0));
    return text.empty() ? "the command was killed" : text;
}

// The child connects to a port that this process holds, so it need not verify the certificate.
void add_own_login(std::vector<std::string>& words, const char* user,
                   const config::Settings& settings, const Gateways& gateways) {
    const port::Address own{config::is_wildcard(settings.host) ? "127.0.0.1" : settings.host,
                            gateways.addresses().at("http").port};
    words.insert(words.end(), {"--node", own.describe(), "--profile=none", "--user", user});
    if (settings.secure || !settings.tls_cert.empty() || gateways.clients_need_tls())
        words.emplace_back("--tls-no-verify");
    if (!settings.tls_client_ca.empty())
        words.insert(words.end(), {"--tls-cert", settings.tls_cert, "--tls-key", settings.tls_key});
}

}  // namespace asterias::app
