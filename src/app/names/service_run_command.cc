// asterias service run: a program as an instance of a service, in the caller's foreground.
#include <algorithm>
#include <cmath>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <mutex>
#include <ranges>
#include <signal.h>
#include <unistd.h>

#include "app/cli/guarded_program.h"
#include "app/cli/hold_link.h"
#include "app/names/program_server.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "facet/names/api.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

constexpr Duration kServeStep = milliseconds(50), kRegisterRetry = milliseconds(200);
constexpr Duration kDeregisterTimeout = seconds(5);
// The nodes learn of a removal a moment after it is acknowledged.
constexpr Duration kRemovalSpread = milliseconds(300);

bool can_be_run(const std::string& program) {
    const auto is_program = [](const std::filesystem::path& path) {
        std::error_code ignored;
        return ::access(path.c_str(), X_OK) == 0 && !std::filesystem::is_directory(path, ignored);
    };
    if (program.contains('/')) return is_program(program);
    const char* folders = std::getenv("PATH");
    for (const auto folder :
         std::views::split(std::string_view(folders ? folders : "/bin:/usr/bin"), ':'))
        if (is_program(std::filesystem::path(std::string_view(folder)) / program)) return true;
    return false;
}

// Port 0 lets the kernel choose.
Result<port::Address> listening_address_of(std::string text) {
    if (!text.empty() && text.find_first_not_of("0123456789") == text.npos)
        text.insert(0, "127.0.0.1:");
    auto address = port::Address::parse(text);
    if (address) return address;
    address = port::Address::parse(text + ":1");
    // An IPv6 address has at least two colons, and a host name has none.
    if (!address || std::ranges::count(text, ':') == 1)
        return fail(Errc::InvalidArgument,
                    "--listen takes HOST, PORT or HOST:PORT, not '" + shown(text) + "'");
    return port::Address{address->host, 0};
}

class Registration {
public:
    // `words` are those of a SERVICE.REGISTER that has succeeded.
    Registration(const Caller& caller, const RedisDoors& doors, RespClient::Command words,
                 Duration ttl)
        : caller_(caller),
          link_(doors),
          words_(std::move(words)),
          ttl_(ttl),
          keeper_([this](const std::stop_token& stop) { keep(stop); }) {}

    void end() { keeper_.request_stop(); }
    bool has_ended() const { return has_ended_; }

    void report(const char* event, const std::string& text) const {
        if (!caller_.json) return caller_.tell(text);
        const json::Object line = json::Object()
                                      .add("event", event)
                                      .add("name", words_[1])
                                      .add("id", words_[2])
                                      .add("address", address())
                                      .add("text", text);
        std::fprintf(stderr, "%s\n", line.text().c_str());
    }
    std::string address() const {
        return (words_[3].contains(':') ? "[" + words_[3] + "]" : words_[3]) + ":" + words_[4];
    }

private:
    void keep(const std::stop_token& stop) {
        std::mutex mutex;
        std::unique_lock lock(mutex);
        std::condition_variable_any never;
        for (Duration pause = ttl_ / 4;; pause = renew() ? ttl_ / 4 : kRegisterRetry)
            if (never.wait_for(lock, stop, pause, [&stop] { return stop.stop_requested(); })) break;
        deregister();
        std::this_thread::sleep_for(kRemovalSpread);
        has_ended_ = true;
    }

    bool renew() {
        const Duration within = std::clamp<Duration>(ttl_ / 4, milliseconds(500), seconds(2));
        auto answer = link_.ask(api::ServiceRenew{words_[1], words_[2]}, within);
        const bool was_lost = answer && answer->is_error();
        if (was_lost) answer = link_.ask(words_, within);
        const bool is_kept = answer && !answer->is_error();
        if (is_kept && (was_lost || is_troubled_))
            report("registered", "the instance is registered again");
        if (!is_kept && !is_troubled_)
            report("unrenewed", "the lease is not renewed: " +
                                    (answer ? answer->text.str() : "no leader answers") +
                                    "; trying again");
        is_troubled_ = !is_kept;
        return is_kept;
    }

    void deregister() {
        const Duration end = uptime() + std::min(ttl_, kDeregisterTimeout);
        for (; uptime() < end; std::this_thread::sleep_for(kRegisterRetry))
            if (const auto answer =
                    link_.ask(api::ServiceDeregister{words_[1], words_[2]}, seconds(2));
                answer && !answer->is_error())
                return report("deregistered",
                              "the instance is removed; finishing the requests that run");
        report("unremoved", "the instance could not be removed, so it leaves only after --ttl");
    }

    const Caller& caller_;
    HoldLink link_;
    const RespClient::Command words_;
    const Duration ttl_;
    bool is_troubled_ = false;
    std::atomic<bool> has_ended_{false};
    std::jthread keeper_;  // declared last, because this thread uses the other members
};

// Blocks the signals that end the command. An ignored signal stays ignored, as under nohup.
sigset_t block_ending_signals() {
    sigset_t signals;
    ::sigemptyset(&signals);
    for (const int number : {SIGINT, SIGTERM, SIGHUP})
        if (struct sigaction now{};
            ::sigaction(number, nullptr, &now) == 0 && now.sa_handler != SIG_IGN)
            ::sigaddset(&signals, number);
    ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
    return signals;
}

int serve_until_signal(ProgramServer& server, Registration& registration, const sigset_t& signals) {
    const auto next_signal = [&signals] {
        const timespec none{};
        return std::max(::sigtimedwait(&signals, nullptr, &none), 0);
    };
    while (!next_signal())
        server.accept_for(kServeStep);
    registration.end();
    int second = 0;
    for (bool is_open = true; is_open || server.requests() > 0;) {
        const bool closes = registration.has_ended();
        server.accept_for(kServeStep);
        if (closes && std::exchange(is_open, false)) server.close();
        if (!second && (second = next_signal())) server.abort();
    }
    return second ? kBySignal + second : kDone;
}

// Starts listening, and returns the SERVICE.REGISTER request. Errors: InvalidArgument, Unavailable.
Result<RespClient::Command> open_server(ProgramServer& server, const ServiceRunOptions& options) {
    if (!can_be_run(options.command[0]))
        return fail(Errc::InvalidArgument,
                    "there is no program '" + shown(options.command[0]) +
                        "' that can be run. For a shell command, use -- sh -c 'LINE'");
    if (shown(options.content_type) != options.content_type)
        return fail(Errc::InvalidArgument, "--content-type has a control character");
    const port::Address wanted = TRY(listening_address_of(options.listen));
    port::Address address = TRY(server.listen(wanted));
    if (!options.advertise.empty()) address.host = options.advertise;
    if (address.host == "0.0.0.0" || address.host == "::")
        return fail(Errc::InvalidArgument,
                    "--listen names all addresses. Add --advertise with the address at which the "
                    "nodes reach this machine");
    ServiceOptions instance = options.instance;
    instance.address = address.describe();
    instance.values["--ttl"] = {std::to_string(std::llround(options.ttl_s * 1000))};
    return registration_of(instance);
}

}  // namespace

int run_as_service(const ServiceRunOptions& options) {
    const Caller caller{"service run", "--node", options.instance.json};
    ProgramServer server(options);
    const auto words = open_server(server, options);
    if (!words)
        return caller.fail(words.error().code == Errc::InvalidArgument ? kUsage : kFailed,
                           words.error().context);
    auto doors = RedisDoors::make(options.instance.access, caller);
    if (!doors) return doors.error();
    auto client = doors->enter();
    if (!client) return client.error();
    ::signal(SIGPIPE, SIG_IGN);  // a program need not read its input
    ::signal(SIGCHLD, SIG_DFL);  // ignoring SIGCHLD would discard the child's exit code
    const sigset_t signals = block_ending_signals();
    const auto answer = client->call(*words);
    if (!answer) return caller.fail(kFailed, answer.error().context);
    if (answer->is_error())
        return caller.fail(errors::is(*answer, errors::Err) ? kUsage : exit_code_of(*answer),
                           answer->text.str());
    Registration registration(caller, *doors, *words, duration_of(options.ttl_s));
    registration.report(
        "serving", "serving " + (*words)[1] + " at " + registration.address() + "; Ctrl-C ends it");
    return serve_until_signal(server, registration, signals);
}

}  // namespace asterias::app
