// tool/etcd/port.h: a client of the JSON routes of one etcd port. It logs in if it has a password,
// and asks again while the server is unavailable. Threading: one thread.
#pragma once

#include "client/client.h"
#include "proto/etcd/errors.h"
#include "proto/etcd/messages.h"

namespace asterias::app {

class EtcdPort {
public:
    EtcdPort(port::Address address, Access access, Duration patience)
        : address_(std::move(address)), access_(std::move(access)), patience_(patience) {}

    // `route` is behind /v3/. Requires: the request may be repeated.
    // Errors: NotFound (a lease), AlreadyExists (a lease), Conflict (another refusal), Limit (the
    // answer is too long), Corrupt, Unavailable.
    template <etcd::Message Response>
    Result<Response> ask(std::string_view route, const etcd::Message auto& request) {
        const std::string answer = TRY(ask_json(route, etcd::to_json(request)));
        auto response = etcd::from_json<Response>(Bytes::copy(answer));
        if (!response) return fail(Errc::Corrupt, name() + ": " + response.error().context);
        return response;
    }
    std::string name() const { return address_.describe(); }

private:
    Result<std::string> ask_json(std::string_view route, const std::string& body);
    Result<HttpAnswer> post(std::string_view route, const std::string& body) const;
    Result<HttpAnswer> post_as_user(std::string_view route, const std::string& body);

    const port::Address address_;
    const Access access_;
    const Duration patience_;
    std::string token_;
};

}  // namespace asterias::app
