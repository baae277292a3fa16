// edge/proxy/login.h: the login check of a route. Its user needs the right that SERVICE.CALL needs
// for the same service. Threading: one shard.
#pragma once

#include "edge/proxy/parts.h"

namespace asterias::edge_proxy {

class Login {
public:
    Login(ProxyParts& parts, port::PeerIdentity peer, std::string service)
        : parts_(parts), peer_(std::move(peer)), service_(std::move(service)) {}
    Login(const Login&) = delete;
    ~Login();

    // Calls `done` once, perhaps inside this call, unless this object is destroyed first.
    using Done = std::function<void(std::optional<Refusal>)>;
    void check(std::optional<std::string_view> authorization, bool is_encrypted, Done done);
    // Returns false if the user has lost the right meanwhile.
    bool review();
    std::string_view name() const { return user_ ? user_->shown_name() : ""; }

private:
    void take_verdict(edge::Guard::Verdict verdict, const std::string& name,
                      const std::string& password, const Done& done);
    std::optional<Refusal> admit(edge::User user);
    bool may_call(const edge::User& user) const;
    edge::Logins logins() const { return {parts_.shard, parts_.gateway.options.guard, "proxy"}; }

    ProxyParts& parts_;
    const port::PeerIdentity peer_;
    const std::string service_;
    std::optional<edge::User> user_;
    edge::Seat seat_;
    edge::Guard::GiveUp give_up_;
    bool is_gone_ = false;
    edge::Timer delay_{parts_.shard};
    edge::Anchor<Login> anchor_{*this};
};

}  // namespace asterias::edge_proxy
