#include "app/cli/launch.h"

#include <algorithm>
#include <cstring>
#include <signal.h>
#include <sys/prctl.h>
#include <tuple>
#include <unistd.h>

#include "client/console/text.h"

namespace asterias::app {
namespace {

std::vector<char*> pointers_to(const std::vector<std::string>& texts) {
    std::vector<char*> all;
    all.reserve(texts.size() + 1);
    for (const std::string& text : texts)
        all.push_back(const_cast<char*>(text.c_str()));
    all.push_back(nullptr);
    return all;
}

std::vector<std::string> environment_with(std::vector<std::string> variables) {
    const std::vector<std::string> own = variables;
    for (char** one = environ; *one; ++one) {
        const std::string_view text = *one, name = text.substr(0, text.find('=') + 1);
        if (std::ranges::none_of(own, [name](auto& added) { return added.starts_with(name); }))
            variables.emplace_back(text);
    }
    return variables;
}

}  // namespace

Launch::Launch(const std::vector<std::string>& command, std::vector<std::string> variables)
    : failure("asterias: cannot run " + shown(command[0]) + ": "),
      variables_(environment_with(std::move(variables))),
      words_(pointers_to(command)),
      environment_(pointers_to(variables_)) {}

void Launch::become(pid_t parent) const {
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    ::signal(SIGPIPE, SIG_DFL);
    if (::getppid() == parent) ::execvpe(words_[0], words_.data(), environment_.data());
    const int error = errno;
    const char* reason = ::strerrordesc_np(error);
    for (const std::string_view part : {std::string_view(failure), {reason ? reason : "?"}, {"\n"}})
        std::ignore = ::write(STDERR_FILENO, part.data(), part.size());
    ::_exit(error == ENOENT ? kNotFound : kNotExecutable);
}

}  // namespace asterias::app
