#include "tool/uplink/reporter.h"

#include "base/hash.h"
#include "client/console/version.h"
#include "facet/names/api.h"
#include "port/co_try.h"
#include "wire/errors/kinds.h"

namespace asterias::agent {
namespace {

constexpr Duration kReportLease = seconds(30);
constexpr size_t kReportBatch = 256;

Words registration(const Member& member, const std::string& service, const std::string& id,
                   const peer::Members& neighbours) {
    api::ServiceRegister command{service, id, member.address.host, member.address.port,
                                 kReportLease};
    Labels attributes = member.tags;
    attributes["name"] = member.name;
    attributes["site"] = member.site;
    attributes["state"] = name_of(member.state);
    if (member.is_super_peer) attributes["super-peer"] = "yes";
    for (const NodeId neighbour : neighbours) {
        std::string& list = attributes["neighbours"];
        list += (list.empty() ? "agent-" : " agent-") + to_string(neighbour);
    }
    for (const auto& [name, value] : attributes)
        command.attribute.emplace_back(name, value);
    return command;
}

}  // namespace

Reporter::Reporter(Agent& agent, Site& site, std::unique_ptr<Servers> servers)
    : Uplink(agent, std::move(servers), "this agent cannot report its site"),
      agent_(agent),
      site_(site) {
    agent.attach(*this);
}

port::Task<Result<void>> Reporter::round() {
    if (now() < look_at_) co_return Result<void>();
    look_at_ = now() + seconds(1);
    const bool renews = now() >= renew_at_;
    if (renews) renew_at_ = now() + kReportLease / 3;
    std::vector<Words> commands;
    if (!site_.speaks())
        sent_.clear();
    else if (std::exchange(version_, agent_.version()) != agent_.version() || renews ||
             sent_.empty())
        commands = changes(renews);
    if (renews) commands.push_back({"PING"});
    const auto sent = co_await send(std::move(commands));
    if (!sent) {
        sent_.clear();
        renew_at_ = {};
        // Step back as reporter, as another agent may have the permissions that this one lacks.
        if (sent.error().code == Errc::Conflict) unfit_until_ = now() + seconds(600);
    }
    site_.set_reaches_servers(sent && now() >= unfit_until_);
    co_return sent;
}

std::vector<Words> Reporter::changes(bool renews) {
    peer::Members living = agent_.living();
    living.push_back(agent_.self().id);
    auto links = links_among(std::move(living));
    std::vector<Words> commands;
    auto before = std::exchange(sent_, {});
    for (const auto& [number, member] : agent_.members()) {
        if (member.site != agent_.self().site) continue;
        for (const bool of_dead : {false, true}) {
            const std::string service = "agents/" + member.site + (of_dead ? "/dead" : "");
            const std::string id = (of_dead ? "dead-agent-" : "agent-") + to_string(number);
            const bool belongs = of_dead ? member.state == Member::State::Dead : member.is_living();
            Words command = belongs ? registration(member, service, id, links[number])
                                    : api::ServiceDeregister{service, id};
            if ((sent_[id] = stable_hash(app::request_text({command}))) != before[id])
                commands.push_back(std::move(command));
            else if (belongs && renews)
                commands.push_back(api::ServiceRenew{service, id});
        }
    }
    return commands;
}

port::Task<Result<void>> Reporter::send(std::vector<Words> commands) {
    Result<void> outcome;
    for (size_t at = 0; at < commands.size() && !scope().stop_requested(); at += kReportBatch) {
        const auto batch =
            std::span(commands).subspan(at, std::min(kReportBatch, commands.size() - at));
        auto answered = co_await servers().call_all({batch.begin(), batch.end()});
        const std::vector<resp::Value> replies = CO_TRY(answered);
        for (size_t i = 0; i < replies.size(); ++i) {
            if (!replies[i].is_error()) continue;
            const std::string why = replies[i].text.str();
            if (app::exit_code_of(replies[i]) != app::kRefused || batch[i].size() == 1) {
                servers().pass_on();
                co_return fail(Errc::Unavailable, why);
            }
            // The lease has expired, or the member's previous site still has it registered.
            sent_.erase(batch[i][2]);
            version_ = 0;
            if (!errors::is(why, errors::NoLease))
                outcome =
                    fail(errors::is(why, errors::NoPerm) ? Errc::Conflict : Errc::Unavailable, why);
        }
    }
    co_return outcome;
}

}  // namespace asterias::agent
