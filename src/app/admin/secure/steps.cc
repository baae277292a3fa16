#include "app/admin/secure/steps.h"

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <thread>
#include <unistd.h>

#include "app/admin/check/dry_run.h"
#include "app/admin/secure/options.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/login.h"
#include "core/users/kafka.h"
#include "service/cluster/health/findings.h"
#include "wire/admin/trust.h"

namespace asterias::app {
namespace {

constexpr Duration kStepTime = seconds(30), kLookPause = milliseconds(100);

std::string date_of(uint64_t seconds_since_1970) {
    return node::utc({static_cast<int64_t>(seconds_since_1970) * 1'000'000});
}

Result<> expect_writable(const std::string& profile) {
    std::error_code ignored;
    auto folder = std::filesystem::absolute(profile, ignored).parent_path();
    while (folder.has_relative_path() && !std::filesystem::exists(folder, ignored))
        folder = folder.parent_path();
    if (std::filesystem::is_directory(folder, ignored) && ::access(folder.c_str(), W_OK) == 0)
        return {};
    return fail(Errc::Conflict,
                "the profile " + profile + " cannot be written. Name another file with --profile");
}

class Steps {
public:
    using Done = std::expected<void, int>;  // the error is an exit code, after a printed reason

    explicit Steps(Invocation& call) : call_(call), address_(call.address()) {}

    Done secure() {
        TRY(prepare(call_.arguments.flag("finish") ? "finish" : "begin"));
        TRY(order("begin"));
        TRY(keep_profile(state_.certificates));
        TRY(wait_for_nodes());
        if (!state_.has_users) TRY(add_administrator());
        if (!given_.key.empty() && given_.certificates != state_.certificates)
            TRY(change_authority());
        if (!call_.arguments.flag("finish")) return {};
        TRY(order("finish"));
        return wait_for_nodes();
    }

    Done replace_authority() {
        TRY(prepare("authority"));
        if (state_.stage == "open")
            return refuse(kRefused, "this cluster is not secured. Run asterias secure first");
        TRY(keep_profile(state_.certificates));
        return change_authority();
    }

    int report() const {
        const auto reply = to_json(state_).add("profile", path_);
        if (call_.caller.json) {
            print_json(reply);
        } else {
            print_security(json::parse_or_null(reply.text()), {});
            std::printf("The command line logs in as %s, with the profile %s.\n",
                        profile_.user.c_str(), path_.c_str());
        }
        return kDone;
    }

private:
    Done refuse(int code, const std::string& why) const {
        return std::unexpected(call_.caller.fail(code, why));
    }

    Done take(const Result<HttpAnswer>& answer) {
        state_ = admin::from_text<admin::Security>(TRY(call_.body_of(answer)));
        return {};
    }
    Result<HttpAnswer> look() const { return http_ask(address_, "GET", "/v1/secure", kStepTime); }
    Done order(const std::string& op, const std::string& body = "") {
        return take(http_ask(address_, "POST", "/v1/secure?op=" + op, kStepTime, body));
    }

    // Checks the CA against all hosts, because the node that is asked knows only its own names.
    Result<void> check_given_authority() const {
        std::vector<std::string> hosts;
        for (const admin::NodeSecurity& node : state_.nodes)
            if (const auto address = port::Address::parse(node.http);
                address && !node.own_certificate)
                hosts.push_back(address->host);
        if (!given_.key.empty()) TRY(runtime::check_authority(given_, hosts));
        return {};
    }

    // Runs all checks that can refuse the command before the cluster is changed.
    Done prepare(const std::string& op) {
        auto given =
            authority_in_files(call_.arguments.text("ca_cert"), call_.arguments.text("ca_key"));
        if (!given) return refuse(kUsage, given.error().context);
        given_ = std::move(*given);
        TRY(take(look()));
        if (const auto fits = check_given_authority(); !fits)
            return refuse(kUsage, fits.error().context);
        auto profile = profile_of_login(address_.describe());
        if (!profile) return refuse(kUsage, profile.error().context);
        profile_ = std::move(*profile);
        for (const admin::NodeSecurity& node : state_.nodes) {
            if (!node.own_certificate) continue;
            if (!profile_.tls)
                return refuse(
                    kUsage,
                    "node " + std::to_string(node.node) +
                        " keeps its certificate (tls-cert). Name the certificate authority (CA) "
                        "of that certificate with --tls-ca FILE");
            foreign_ = profile_.authority;
        }
        const auto free = uses_profile() ? Result<>() : expect_no_profile(path_);
        admin::Plan plan = TRY(ask_plan(call_, op, {"admin", "force"}));
        plan.require(free ? expect_writable(path_) : free);
        if (op != "authority" && !given_.key.empty() && given_.certificates != state_.certificates)
            plan.steps.emplace_back("use the CA of --ca-cert");
        plan.steps.push_back("write the profile " + path_);
        return pass_plan(call_, plan);
    }

    // Saves the nodes' own addresses in the profile, because their certificates name them.
    Done keep_profile(const std::string& authorities) {
        const auto& nodes = state_.nodes;
        if (!std::ranges::all_of(nodes, &admin::NodeSecurity::own_certificate)) {
            profile_.authority = foreign_.contains(authorities) ? foreign_ : foreign_ + authorities;
            profile_.nodes.clear();
            for (const admin::NodeSecurity& node : nodes) {
                const auto address = port::Address::parse(node.http);
                if (!address) continue;
                profile_.nodes += (profile_.nodes.empty() ? "" : ",") + node.http;
                if (node.node == state_.node) address_ = *address;
            }
        }
        profile_.tls = true;
        if (const auto kept = write_profile(path_, profile_); !kept)
            return refuse(kFailed, kept.error().context);
        log_in_with_profile(profile_);
        return {};
    }

    // Saves the password before creating the user, so that a lost response cannot lose it.
    Done add_administrator() {
        const NewPassword password = draw_password();
        Profile next = profile_;
        next.user = call_.arguments.text("admin");
        next.password = password.text;
        if (const auto kept = write_profile(path_, next); !kept)
            return refuse(kFailed, kept.error().context);
        const std::string target =
            "/v1/secure?op=administrator&admin=" + percent_encoded(next.user);
        auto answer = http_ask(address_, "POST", target, kStepTime, password.hash);
        // A node of 0.2.0 refuses a hash that has SCRAM credentials.
        if (answer && answer->code == 400)
            answer = http_ask(address_, "POST", target, kStepTime,
                              std::string(users::first_part_of(password.hash)));
        const bool refused = answer && answer->code / 100 == 4;
        if (!refused) profile_ = std::move(next);
        TRY(keep_profile(state_.certificates));
        return take(answer);
    }

    // The profile trusts both CAs while the nodes switch to the new one.
    Done change_authority() {
        const std::string earlier = state_.certificates;
        TRY(keep_profile(earlier + given_.certificates));
        TRY(order("authority", given_.certificates + given_.key));
        TRY(keep_profile(earlier + state_.certificates));
        TRY(wait_for_nodes());
        return keep_profile(state_.certificates);
    }

    Done wait_for_nodes() {
        using Clock = std::chrono::steady_clock;
        const auto end = Clock::now() + seconds(call_.arguments.number("timeout").value_or(0));
        for (;; std::this_thread::sleep_for(kLookPause)) {
            const auto answer = look();
            const bool answered = answer && answer->code == 200;
            if (answered) TRY(take(answer));
            const auto is_done = [this](const admin::NodeSecurity& node) {
                return state_.lag_of(node).empty() || (node.error && call_.arguments.flag("force"));
            };
            if (answered && std::ranges::all_of(state_.nodes, is_done)) return {};
            if (Clock::now() < end) continue;
            TRY(take(answer));
            return refuse(kFailed, "not done within --timeout: " + state_.lag() +
                                       ". The change continues; asterias secure waits again");
        }
    }

    Invocation& call_;
    port::Address address_;
    const std::string path_ = login_profile_path();
    runtime::Credentials given_;
    admin::Security state_;
    Profile profile_;
    std::string foreign_;  // the CAs of nodes that use tls-cert
};

}  // namespace

int run_secure(Invocation& call) {
    Steps steps(call);
    const auto done = steps.secure();
    return done ? steps.report() : done.error();
}

int run_replace_authority(Invocation& call) {
    Steps steps(call);
    const auto done = steps.replace_authority();
    return done ? steps.report() : done.error();
}

void print_security(const json::Value& reply, const Arguments&) {
    const auto state = admin::from_json<admin::Security>(reply);
    if (state.stage == "open") {
        std::puts("The cluster is not secured. To secure it, run: asterias secure");
        return;
    }
    const bool closed = state.stage == "closed";
    std::puts(closed ? "The cluster is secured: it accepts only TLS connections, and only its "
                       "own nodes."
                     : "The cluster accepts connections with and without TLS.");
    std::printf("Certificate authority %s, valid until %s\n", state.authority.c_str(),
                date_of(state.authority_expires).c_str());
    for (const admin::NodeSecurity& node : state.nodes) {
        std::string text = state.lag_of(node);
        if (text.empty())
            text = "node " + std::to_string(node.node) + " has a certificate until " +
                   date_of(node.certificate_expires) + (node.own_certificate ? " (tls-cert)" : "");
        if (node.plain_clients > 0)
            text += ", and " + count_text(node.plain_clients, "client") + " without TLS";
        std::printf("  %s\n", text.c_str());
    }
    if (state.tokens > 0)
        std::printf("Machines that open join tokens admit: %s\n",
                    std::to_string(state.tokens).c_str());
    if (!closed)
        std::puts(
            "Give the clients the CA certificate (asterias profile authority) and passwords "
            "(asterias user add).\n"
            "Then run: asterias secure --finish");
}

}  // namespace asterias::app
