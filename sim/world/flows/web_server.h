// sim/world/flows/web_server.h: the HTTP port of a simulated service, which often answers slowly.
#pragma once

#include <list>

#include "base/prng.h"
#include "port/net.h"
#include "port/shard.h"
#include "proto/http/server.h"

namespace asterias::sim {

class WebServer {
public:
    static constexpr uint16_t kPort = 80;

    WebServer(port::Shard& shard, const std::string& host, Prng prng);
    virtual ~WebServer() = default;

    bool is_calm = false;  // if true, the server answers at once and refuses no request

protected:
    // Returns the status, or 0 if the connection is to be closed without one.
    virtual int serve(const std::string& path, const std::string& idempotency_key,
                      std::string_view body) = 0;

    Prng prng_;

private:
    struct Visit final : port::ConnectionHandler {
        Visit(WebServer& owner, std::unique_ptr<port::Connection> accepted)
            : server(owner), connection(std::move(accepted)) {}
        port::Consumed on_data(const Bytes& available) override;
        void on_closed(const Error&) override { is_closed = true; }

        WebServer& server;
        std::unique_ptr<port::Connection> connection;
        bool is_closed = false;
    };

    port::Shard& shard_;
    std::list<Visit> visits_;
    std::unique_ptr<port::Listener> listener_;
};

}  // namespace asterias::sim
