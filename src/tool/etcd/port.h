// tool/etcd/port.h: a client of the JSON routes of one etcd port. It logs in if it has a password,
// and asks again while the server is unavailable. Threading: one thread.
#pragma once

#include <functional>

#include "client/client.h"
#include "proto/etcd/errors.h"
#include "proto/etcd/messages.h"

namespace asterias::app {

class EtcdPort {
public:
    EtcdPort(port::Address address, Access access, Duration patience)
        : address_(std::move(address)), access_(std::move(access)), patience_(patience) {}

    // `route` is behind /v3/. Requires: the request may be repeated.
    // Errors: NotFound (the revision is compacted), Limit (the request is too large), Conflict
    // (another refusal), Corrupt, Unavailable, Timeout.
    template <etcd::Message Response>
    Result<Response> ask(std::string_view route, const etcd::Message auto& request) {
        return response_in<Response>(TRY(ask_json(route, etcd::to_json(request))));
    }
    template <etcd::Message Response>
    Result<Response> ask_once(std::string_view route, const etcd::Message auto& request) {
        return response_in<Response>(TRY(body_of(post_as_user(route, etcd::to_json(request)))));
    }
    Result<std::string> ask_json(std::string_view route, const std::string& body);
    // Passes the response to `take`, as HttpRequest::take_body describes. It uses the login of the
    // last request.
    Result<> stream(std::string_view route, const std::string& body,
                    std::function<bool(std::string_view)> take) const;
    // Returns the names at the top of the version 2 API, if the server shows them.
    std::vector<std::string> keys_of_version_2() const;
    std::string name() const { return address_.describe(); }

private:
    template <etcd::Message Response>
    Result<Response> response_in(const std::string& answer) const {
        auto response = etcd::from_json<Response>(Bytes::copy(answer));
        if (!response) return fail(Errc::Corrupt, name() + ": " + response.error().context);
        return response;
    }
    Result<std::string> body_of(Result<HttpAnswer> answer) const;
    Result<HttpAnswer> post(std::string_view route, const std::string& body,
                            std::function<bool(std::string_view)> take = nullptr) const;
    Result<HttpAnswer> post_as_user(std::string_view route, const std::string& body);

    const port::Address address_;
    const Access access_;
    const Duration patience_;
    std::string token_;
    bool was_reached_ = false;
};

}  // namespace asterias::app
