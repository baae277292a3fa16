#include "sim/world/talkers/registrar.h"

#include "proto/dns/message.h"
#include "runtime/sim/world.h"
#include "wire/errors/kinds.h"

namespace asterias::sim {
namespace {

constexpr int64_t kCheckedPort = 1, kDeadPort = 2, kLeasedPort = 3;
constexpr size_t kPlainInstancesMost = 6;

std::set<int64_t> ports_in(const resp::Value& page) {
    std::set<int64_t> ports;
    for (const resp::Value& one : value_named(page, "instances").items)
        ports.insert(value_named(one, "port").integer);
    return ports;
}

std::string ports_text(const std::set<int64_t>& ports) {
    std::string text = "{";
    for (const int64_t port : ports)
        text += " " + std::to_string(port);
    return text + " }";
}

}  // namespace

Registrar::Registrar(port::Shard& shard, std::string address, std::vector<port::Address> doors,
                     Observations& seen, Prng prng)
    : Talker(shard, doors, seen.strange, prng),
      shard_(shard),
      address_(std::move(address)),
      service_("s" + address_.substr(address_.rfind('.') + 1)),
      seen_(seen) {
    for (const port::Address& door : doors)
        hosts_.push_back(door.host);
}

void Registrar::ask(Asked what, const std::string& words) {
    asked_ = what;
    say(words + "\r\n");
}

void Registrar::switch_listener() {
    if (listener_) return listener_.reset();
    listener_ = shard_.net().listen({address_, kCheckedPort}, [](const auto&) {}).value();
}

// The sequence number keeps a delayed duplicate of a request from undoing the next request.
void Registrar::choose_change() {
    change_ = "ASTERIAS.REQUEST " + service_ + " " + std::to_string(++sequence_);
    const auto instance = [this](int64_t port) {
        return service_ + " " + service_ + "-" + std::to_string(port);
    };
    if (plain_.size() > prng_.below(kPlainInstancesMost)) {
        const auto at = std::next(plain_.begin(), static_cast<int>(prng_.below(plain_.size())));
        change_ += " SERVICE.DEREGISTER " + instance(plain_.extract(at).value());
        return;
    }
    const int64_t port = ++last_port_;
    change_ += " SERVICE.REGISTER " + instance(port) + " " + address_ + " " + std::to_string(port);
    if (port > kLeasedPort)
        plain_.insert(port);
    else
        change_ += port == kLeasedPort ? " TTL 3000" : " TCP EVERY 300";
}

void Registrar::step() {
    ask_dns(hosts_[prng_.below(hosts_.size())]);
    // Health changes once more after the faults end, so that no fault can hide a missed change.
    if (seen_.stopping ? !std::exchange(has_ended_, true) : prng_.chance(0.02)) switch_listener();
    if (asked_ != Asked::Nothing) return;
    const bool goes_on = !seen_.stopping || last_port_ < kLeasedPort;
    if (change_.empty() && goes_on && prng_.chance(0.7)) choose_change();
    if (!change_.empty()) return ask(Asked::Change, change_);
    if (goes_on && prng_.chance(0.5)) return ask(Asked::Find, "SERVICE.FIND NAME " + service_);
    ask(Asked::Watch, "SERVICE.WATCH NAME " + service_ + " COUNT 3 WAIT 50" +
                          (cursor_.empty() ? "" : " CURSOR " + cursor_));
}

void Registrar::take(const resp::Value& reply) {
    const Asked asked = std::exchange(asked_, Asked::Nothing);
    if (reply.is_error()) {
        const std::string_view error = reply.text.view();
        if (!errors::is(error, errors::TryAgain, errors::ClusterDown, errors::Unknown))
            breaches_.push_back("the service " + service_ + " receives " + std::string(error));
        return;
    }
    if (asked == Asked::Change) change_.clear();
    if (asked == Asked::Watch) take_watch(reply);
    if (asked != Asked::Find) return;
    Ports found = ports_in(reply);
    judge_safety(found, "SERVICE.FIND");
    found.erase(found.begin(), found.upper_bound(kLeasedPort));
    if (found != plain_)
        breaches_.push_back("SERVICE.FIND has " + ports_text(found) + " in " + service_ +
                            ", and not " + ports_text(plain_));
}

void Registrar::take_watch(const resp::Value& page) {
    cursor_ = value_named(page, "cursor").text.str();
    if (value_named(page, "reset").integer) watched_.clear();
    watched_.merge(ports_in(page));
    for (const resp::Value& id : value_named(page, "gone").items)
        watched_.erase(std::stoll(id.text.str().substr(service_.size() + 1)));
    judge_safety(watched_, "SERVICE.WATCH");
}

void Registrar::ask_dns(const std::string& host) {
    const std::string query =
        dns::write_query(1, service_ + ".service.asterias.", dns::Type::Srv, 1232);
    send_datagram(shard_, {host, kDnsPort}, query,
                  [this, host](std::string_view message) { take_dns(host, message); });
}

void Registrar::take_dns(const std::string& host, std::string_view message) {
    const auto response = dns::read_response(message);
    if (!response) return breaches_.push_back(host + " sends bytes that are no DNS");
    served_.erase(host);
    if (response->rcode == dns::Rcode::ServFail) return;
    Ports named;
    for (const dns::Record& record : response->of(dns::Section::Answer))
        named.insert(uint8_t(record.data[4]) << 8 | uint8_t(record.data[5]));
    judge_safety(named, "the DNS of " + host);
    dns_answers_ += !named.empty();
    if (has_ended_) served_[host] = std::move(named);
}

void Registrar::judge_safety(const Ports& named, const std::string& by) {
    if (named.contains(kDeadPort) || (!named.empty() && *named.rbegin() > last_port_))
        breaches_.push_back(by + " names an instance of " + service_ +
                            " that was never healthy: " + ports_text(named));
}

Registrar::Ports Registrar::truth() const {
    Ports healthy = plain_;
    if (listener_) healthy.insert(kCheckedPort);
    return healthy;
}

std::string Registrar::missing() const {
    if (!has_ended_ || !change_.empty()) return "a change of " + service_ + " is not acknowledged";
    const std::string not_true = " in " + service_ + ", and not " + ports_text(truth());
    if (watched_ != truth()) return "SERVICE.WATCH has " + ports_text(watched_) + not_true;
    for (const std::string& host : hosts_) {
        const auto named = served_.find(host);
        if (named == served_.end()) return "the DNS of " + host + " does not answer";
        if (named->second != truth())
            return "the DNS of " + host + " has " + ports_text(named->second) + not_true;
    }
    return "";
}

}  // namespace asterias::sim
