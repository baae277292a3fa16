#include "sim/world/flows/web_server.h"

namespace asterias::sim {

WebServer::WebServer(port::Shard& shard, const std::string& host, Prng prng)
    : prng_(prng), shard_(shard) {
    const auto accept = [this](std::unique_ptr<port::Connection> connection) {
        Visit& visit = visits_.emplace_back(*this, std::move(connection));
        visit.connection->start(visit);
    };
    listener_ = shard.net().listen({host, kPort}, accept).value();
}

port::Consumed WebServer::Visit::on_data(const Bytes& available) {
    size_t at = 0;
    const auto read = http::ServerConnection().read_head(available.view(), at, 4096);
    if (!read || !*read || available.size() < at + (*read)->length) return {};
    const http::Head& head = **read;
    const int status =
        server.serve(head.path, std::string(head.header("idempotency-key").value_or("")),
                     available.view().substr(at, head.length));
    const auto delay = milliseconds(server.is_calm ? 1 : server.prng_.between(1, 900));
    server.shard_.timers().after(delay, [this, status] {
        if (is_closed) return;
        if (status == 0) return connection->close_after_flush();
        connection->out().append("HTTP/1.1 " + std::to_string(status) +
                                 " Any\r\nContent-Length: 0\r\n\r\n");
    });
    return {at + head.length, 0};
}

}  // namespace asterias::sim
