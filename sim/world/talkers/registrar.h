// sim/world/talkers/registrar.h: a machine that keeps the instances of one service, and judges what
// the cluster says of them (`world services=N`). It is their only writer, so it knows the truth.
// Beside instances that come and go, it registers one whose check reaches a port that it opens and
// closes, one whose check can never pass, and one whose lease it never renews.
// 1. SERVICE.FIND has exactly the instances whose registration was acknowledged.
// 2. DNS never names an instance that was not registered, or whose check has never passed.
// 3. When the faults have ended, its watch and the DNS of every node come to the truth.
#pragma once

#include <map>
#include <set>

#include "sim/world/client.h"
#include "sim/world/talkers/talker.h"

namespace asterias::sim {

inline constexpr uint16_t kDnsPort = 53;

class Registrar final : private Talker {
public:
    // `address` is the name of its machine. `seen` outlives it.
    Registrar(port::Shard& shard, std::string address, std::vector<port::Address> doors,
              Observations& seen, Prng prng);

    // Names a difference from the truth, once the clients have stopped. Empty if there is none.
    std::string missing() const;
    uint64_t dns_answers() const { return dns_answers_; }

private:
    using Ports = std::set<int64_t>;  // each instance has its own
    enum class Asked : uint8_t { Nothing, Change, Find, Watch };

    void begin() override { asked_ = Asked::Nothing; }
    void step() override;
    void take(const resp::Value& reply) override;
    void ask(Asked what, const std::string& words);
    void choose_change();
    void switch_listener();
    void ask_dns(const std::string& host);
    void take_dns(const std::string& host, std::string_view message);
    void take_watch(const resp::Value& page);
    void judge_safety(const Ports& named, const std::string& by);
    Ports truth() const;

    port::Shard& shard_;
    const std::string address_, service_;
    std::vector<std::string> hosts_;
    Observations& seen_;
    Asked asked_ = Asked::Nothing;
    std::string change_;  // it is sent until it is acknowledged
    uint64_t sequence_ = 0;
    int64_t last_port_ = 0;
    Ports plain_;  // those that come and go, as of `change_`
    std::unique_ptr<port::Listener> listener_;
    bool has_ended_ = false;
    std::string cursor_;
    Ports watched_;
    std::map<std::string, Ports> served_;  // by node, since the clients have stopped
    uint64_t dns_answers_ = 0;
};

}  // namespace asterias::sim
