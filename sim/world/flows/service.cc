#include "sim/world/flows/service.h"

namespace asterias::sim {

// It may refuse a call that it has served before, as a service does whose credentials have changed.
int SagaService::serve(const std::string& path, const std::string& key, std::string_view) {
    if (key.empty() || keys_.try_emplace(path, key).first->second != key ||
        paths_.try_emplace(key, path).first->second != path)
        breaches_.push_back("the call " + path + " has the Idempotency-Key '" + key +
                            "', which is not its own");
    const std::string id = path.substr(path.rfind('/') + 1);
    if (path.starts_with("/ship/") && !has_done("pay", id))
        breaches_.push_back("the run " + id + " ships before it has paid");
    const bool is_repeated = done_.contains(path);
    repeats_ += is_repeated;
    if (!is_calm && prng_.chance(is_repeated ? 0.4 : 0.08)) return prng_.chance(0.7) ? 403 : 429;
    done_.insert(path);
    if (is_calm || prng_.chance(0.92)) return 200;
    return prng_.chance(0.5) ? 500 : 0;
}

}  // namespace asterias::sim
