#include "sim/world/flows/service.h"

#include "proto/http/request.h"

namespace asterias::sim {

SagaService::SagaService(port::Shard& shard, const std::string& host,
                         std::vector<std::string>& breaches, Prng prng)
    : shard_(shard), breaches_(breaches), prng_(prng) {
    const auto accept = [this](std::unique_ptr<port::Connection> connection) {
        Visit& visit = visits_.emplace_back(*this, std::move(connection));
        visit.connection->start(visit);
    };
    listener_ = shard.net().listen({host, kPort}, accept).value();
}

// The calls have no bodies.
port::Consumed SagaService::Visit::on_data(const Bytes& available) {
    size_t at = 0;
    const auto head = http::HeadReader().next(available, at, 4096);
    if (!head || !*head) return {};
    const int status =
        service.serve((*head)->path, std::string((*head)->header("idempotency-key").value_or("")));
    const auto delay = milliseconds(service.is_calm ? 1 : service.prng_.between(1, 900));
    service.shard_.timers().after(delay, [this, status] {
        if (is_closed) return;
        if (status == 0) return connection->close_after_flush();
        connection->out().append("HTTP/1.1 " + std::to_string(status) +
                                 " Any\r\nContent-Length: 0\r\n\r\n");
    });
    return {at, 0};
}

// It may refuse a call that it has served before, as a service does whose credentials have changed.
int SagaService::serve(const std::string& path, const std::string& key) {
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
