// sim/world/flows/service.h: the HTTP service that the flows of one merchant call. It notes each
// request as an effect, and is often mute or unwilling.
#pragma once

#include <map>
#include <set>

#include "sim/world/flows/web_server.h"

namespace asterias::sim {

class SagaService final : public WebServer {
public:
    // `breaches` outlives it.
    SagaService(port::Shard& shard, const std::string& host, std::vector<std::string>& breaches,
                Prng prng)
        : WebServer(shard, host, prng), breaches_(breaches) {}

    // The paths are /VERB/ID, with the verbs pay, refund, ship and recall.
    bool has_done(const std::string& verb, const std::string& id) const {
        return done_.contains("/" + verb + "/" + id);
    }
    uint64_t repeats() const { return repeats_; }

private:
    int serve(const std::string& path, const std::string& key, std::string_view) override;

    std::vector<std::string>& breaches_;
    std::map<std::string, std::string> keys_, paths_;  // by path, and by Idempotency-Key
    std::set<std::string> done_;
    uint64_t repeats_ = 0;
};

}  // namespace asterias::sim
