// sim/world/flows/service.h: the HTTP service that the flows of one merchant call. It notes each
// request as an effect, and is often slow, mute or unwilling.
#pragma once

#include <list>
#include <map>
#include <set>

#include "base/prng.h"
#include "port/net.h"
#include "port/shard.h"

namespace asterias::sim {

class SagaService {
public:
    static constexpr uint16_t kPort = 80;

    // `breaches` outlives it.
    SagaService(port::Shard& shard, const std::string& host, std::vector<std::string>& breaches,
                Prng prng);

    // The paths are /VERB/ID, with the verbs pay, refund, ship and recall.
    bool has_done(const std::string& verb, const std::string& id) const {
        return done_.contains("/" + verb + "/" + id);
    }
    uint64_t repeats() const { return repeats_; }

    bool is_calm = false;  // it answers at once, and refuses nothing

private:
    struct Visit final : port::ConnectionHandler {
        Visit(SagaService& owner, std::unique_ptr<port::Connection> accepted)
            : service(owner), connection(std::move(accepted)) {}
        port::Consumed on_data(const Bytes& available) override;
        void on_closed(const Error&) override { is_closed = true; }

        SagaService& service;
        std::unique_ptr<port::Connection> connection;
        bool is_closed = false;
    };

    // Returns the status, or 0 if the connection is to be closed without one.
    int serve(const std::string& path, const std::string& key);

    port::Shard& shard_;
    std::vector<std::string>& breaches_;
    Prng prng_;
    std::map<std::string, std::string> keys_, paths_;  // by path, and by Idempotency-Key
    std::set<std::string> done_;
    uint64_t repeats_ = 0;
    std::list<Visit> visits_;
    std::unique_ptr<port::Listener> listener_;
};

}  // namespace asterias::sim
