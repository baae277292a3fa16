// edge/webhdfs/login.h: who sends a request. The parameter user.name is no login, and is ignored.
//
// A client sends HTTP Basic, a token, or a certificate. Hadoop's client can send none of the first
// two by itself, but it can fetch a bearer token by OAuth 2. So op=TOKEN gives the user and the
// password back in that form, and each later request is checked as if it had them as Basic.
// Threading: one shard. The references outlive the tasks.
#pragma once

#include "edge/shared/gateway.h"
#include "edge/shared/users/authorization.h"
#include "edge/web/exchange.h"
#include "edge/webhdfs/request.h"

namespace asterias::edge_webhdfs {

class Login {
public:
    explicit Login(edge::Gateway& gateway) : gateway_(gateway), wrong_passwords_(gateway.log) {}

    port::Task<Answered<edge::User>> user_of(edge_web::Exchange& exchange);
    // Reads the form of op=TOKEN, and returns the JSON of the answer.
    port::Task<Answered<std::string>> grant_token(edge_web::Exchange& exchange);

private:
    port::Task<Answered<edge::User>> check(edge_web::Exchange& exchange, edge::Credentials given);
    edge::Logins logins() const { return {gateway_.shard, gateway_.options.guard, "webhdfs"}; }
    bool has_users() const;

    edge::Gateway& gateway_;
    edge::WrongPasswordLog wrong_passwords_;
};

}  // namespace asterias::edge_webhdfs
