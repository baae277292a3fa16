// app/server/users/passes.h: the passes of a node, and the keys of the cluster's secrets.
// 1. The catalogue has one random pass key, which the first pass creates.
// 2. When all nodes have the same first master key, that key seals the pass key. The master key of
//    the pass key is the one that seals all other stored secrets.
// Threading: as edge::Passes. The other methods run on shard 0.
#pragma once

#include <set>

#include "app/server/users/provider.h"
#include "service/cluster/access.h"
#include "wire/admin/findings.h"

namespace asterias::app {

class Guard;

class NodePasses final : public edge::Passes {
public:
    // The guard and the cipher outlive this object.
    NodePasses(const config::Settings& settings, Guard& guard, const port::FileCipher& cipher);

    // `review` makes all shards review their clients. `access` is used until close() has ended.
    void start(node::ClusterAccess& access, std::function<void()> review);
    port::Task<> close();
    // Takes oidc-roles, and the present master keys.
    void configure(const config::Settings& settings);
    void on_catalogue();
    // Establishes rule 2, if that is possible now.
    port::Task<> agree_on_master_key();
    // These two run on any thread, and return an empty ID if there is no such key.
    std::string first_master_key() const;
    std::string agreed_master_key() const;
    std::vector<admin::Finding> findings() const;

    port::Task<Result<std::string>> seal(port::Shard& shard, Use use, edge::Pass pass) override;
    Result<edge::PassPtr> open(Use use, std::string_view text, int64_t second) const override;
    bool holds(const edge::Pass& pass, int64_t second) const override;
    port::Task<Result<>> end_all(port::Shard& shard, edge::Actor actor) override;
    void review_at(int64_t second) override;
    Duration session_time() const override { return session_time_; }
    std::string_view issuer() const override { return provider_.settings.issuer; }
    bool offers_sign_on() const override {
        return !issuer().empty() && !provider_.settings.client_id.empty();
    }
    port::Task<Result<edge::User>> user_of_token(port::Shard& shard, std::string token) override;
    Result<edge::User> user_of(const edge::PassPtr& pass) const override;
    port::Task<Result<std::string>> begin(port::Shard& shard, SignOn flow) override {
        return provider_.begin(shard, std::move(flow));
    }
    port::Task<Result<edge::User>> finish(port::Shard& shard, SignOn flow) override;
    std::string for_storage(std::string_view context, const std::string& secret) const override;

private:
    struct State {
        std::string stored{};         // the section of the catalogue
        std::string key{}, key_id{};  // empty if the section is missing, or cannot be opened
        uint64_t promotions = 0;      // of the pair of sites
        std::vector<oidc::Mapping> mappings{};
    };
    enum class KeyChange : uint8_t { Create, Replace, Reseal };

    std::shared_ptr<const State> state() const;
    void publish(State next);
    Result<edge::User> admit(const IdentityProvider::Person& person) const;
    port::Task<Result<>> order(port::Shard& from, KeyChange change);
    port::Task<> obey(ShardId asker, KeyChange change, port::OneShot<Result<>>& done);
    port::Task<Result<>> store_key(KeyChange change);
    bool is_stopping() const { return scope_->stop_requested() || access_->closing(); }
    bool has_expiry_until(int64_t second);
    port::Task<> watch();
    port::Task<> follow_provider();

    Guard& guard_;
    const port::FileCipher& cipher_;
    const Duration session_time_;
    IdentityProvider provider_;
    node::ClusterAccess* access_ = nullptr;
    std::function<void()> review_;
    std::string dissent_;  // names a node with another first master key
    bool is_watching_ = false;
    std::optional<port::Scope> scope_;
    mutable std::mutex mutex_;  // for the rest
    std::shared_ptr<const State> state_ = std::make_shared<State>();
    std::set<int64_t> expiries_;
};

}  // namespace asterias::app
