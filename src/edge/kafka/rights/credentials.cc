// DescribeUserScramCredentials and AlterUserScramCredentials. A credential for an unknown name
// creates a user without roles or rules, whose only rights are its ACLs.
#include <map>

#include "edge/kafka/handlers.h"
#include "edge/kafka/rights/changes.h"
#include "edge/shared/gateway.h"

namespace asterias::edge_kafka {
namespace {

// The protocol has the number 1 for SCRAM-SHA-256, and 2 for SCRAM-SHA-512.
constexpr unsigned kBitsOfMechanism = 256;

// One change that a request wants. Without a salt, the credential is deleted.
struct WantedCredential {
    int8_t mechanism = 0;
    std::optional<edge::Guard::Salt> salt{};
    Bytes salted_password{};
};

std::map<unsigned, uint32_t> credentials_of(const KafkaParts& parts, const std::string& name) {
    const edge::AccountPtr account = parts.logins.directory()->find(name);
    return account ? users::scram_iterations_of(account->user) : std::map<unsigned, uint32_t>();
}

// Appends the rules that store or delete the credential.
Fault add_credential_rules(const KafkaParts& parts, const WantedCredential& wanted,
                           users::Edit& edit) {
    if (wanted.mechanism != 1 && wanted.mechanism != 2)
        return {Code::UnsupportedSaslMechanism, "the mechanism is unknown"};
    const unsigned bits = kBitsOfMechanism * wanted.mechanism;
    const std::string removal = "-" + std::string(users::kScramStart) + std::to_string(bits);
    if (std::ranges::count(edit.rules, removal) > 0)
        return {Code::DuplicateResource, "the request changes this credential twice"};
    edit.rules.push_back(removal);
    if (!wanted.salt) {
        if (credentials_of(parts, edit.name).contains(bits)) return {};
        return {Code::ResourceNotFound, "the user has no credential for this mechanism"};
    }
    const auto hash =
        parts.gateway.options.guard->scram_hash(bits, *wanted.salt, wanted.salted_password.view());
    if (!hash) return {Code::UnacceptableCredential, hash.error().context};
    edit.rules.push_back("#" + *hash);
    return {};
}

// Makes all changes of one user, or none. The exchange must outlive the task.
port::Task<Fault> alter_credentials(Exchange& exchange, std::string name,
                                    std::vector<WantedCredential> all) {
    if (Fault fault = check_users_access(exchange, Action::AlterUsers)) co_return fault;
    if (name.empty()) co_return Fault{Code::UnacceptableCredential, "the user has no name"};
    // A node that is behind must not report that there is nothing to delete.
    if (!all.front().salt)
        if (Fault fault = co_await edit_users(exchange, {})) co_return fault;
    std::vector<users::Edit> edits;
    edits.push_back({users::Edit::Kind::SetCredential, std::move(name)});
    for (const WantedCredential& wanted : all)
        if (Fault fault = add_credential_rules(exchange.parts, wanted, edits[0])) co_return fault;
    co_return co_await edit_users(exchange, std::move(edits));
}

}  // namespace

port::Task<kafka::describe_user_scram_credentials::Response> serve_describe_user_scram_credentials(
    Exchange& exchange, kafka::describe_user_scram_credentials::Request request) {
    namespace api = kafka::describe_user_scram_credentials;
    if (const Fault fault = check_users_access(exchange, Action::DescribeUsers))
        co_return api::Response{.code = fault.code, .message = fault.message};
    const edge::DirectoryPtr known = exchange.parts.logins.directory();
    std::map<std::string, size_t> times_named;
    for (const api::AskedUser& asked : request.users.value_or(std::vector<api::AskedUser>()))
        ++times_named[asked.name];
    if (times_named.empty())
        for (const auto& [name, account] : known->accounts())
            if (!users::scram_iterations_of(account->user).empty()) times_named[name] = 1;
    api::Response response;
    for (const auto& [name, times] : times_named) {
        api::User& user = response.users.emplace_back(name);
        for (const auto& [bits, iterations] : credentials_of(exchange.parts, name))
            user.credentials.push_back(
                {static_cast<int8_t>(bits / kBitsOfMechanism), static_cast<int32_t>(iterations)});
        if (times > 1)
            user = {name, Code::DuplicateResource, "the request names this user twice"};
        else if (user.credentials.empty())
            user = {name, Code::ResourceNotFound, "this user has no SCRAM credential"};
    }
    co_return response;
}

// A request may change both mechanisms of a user, as in Kafka with ZooKeeper.
port::Task<kafka::alter_user_scram_credentials::Response> serve_alter_user_scram_credentials(
    Exchange& exchange, kafka::alter_user_scram_credentials::Request request) {
    std::map<std::string, std::vector<WantedCredential>> by_user;
    for (const auto& one : request.deletions)
        by_user[one.name].push_back({one.mechanism});
    for (const auto& one : request.updates)
        by_user[one.name].push_back(
            {one.mechanism,
             edge::Guard::Salt{one.salt.str(), static_cast<uint32_t>(one.iterations)},
             one.salted_password});
    kafka::alter_user_scram_credentials::Response response;
    Fault fault;
    for (const auto& [name, wanted] : by_user) {
        // If the cluster does not answer, the remaining users fail without waiting.
        if (fault.code != Code::RequestTimedOut)
            fault = co_await alter_credentials(exchange, name, wanted);
        response.users.push_back({name, fault.code, fault.message});
    }
    co_return response;
}

}  // namespace asterias::edge_kafka
