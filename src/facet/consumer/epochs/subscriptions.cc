#include "facet/consumer/epochs/subscriptions.h"

#include "base/hash.h"

namespace asterias::consumer::epochs {
namespace {

// A change of the user's rights does not change the list of topics, so matches also age.
constexpr int64_t kMatchesKeptMs = 600'000;

uint64_t stored_size(const Subscription& subscription) {
    return members::encode(subscription).size();
}

}  // namespace

bool asks_the_same(const Subscription& one, const Subscription& other) {
    return one.names == other.names && one.pattern == other.pattern && one.user == other.user;
}

void Subscriptions::save() {
    bodies_.write_back(store_);
    uses_.write_back(store_);
}

std::optional<Subscription>& Subscriptions::body(const std::string& key) {
    return bodies_.load(store_, key_of(Table::Subscription, group_, key));
}

std::optional<SubscriptionUse>& Subscriptions::use(const std::string& key) {
    return uses_.load(store_, key_of(Table::SubscriptionUse, group_, key));
}

std::string Subscriptions::acquire(Subscription wanted) {
    const Bytes identity = members::encode(Subscription{wanted.names, wanted.pattern, wanted.user});
    uint64_t number = stable_hash(identity.view());
    std::string key = std::to_string(number);
    while (use(key) && !asks_the_same(at(key), wanted))
        key = std::to_string(++number);
    if (!use(key)) {
        use(key) = SubscriptionUse{.has_pattern = !wanted.pattern.empty()};
        bytes_ += stored_size(wanted);
        body(key) = std::move(wanted);
    }
    share(key);
    return key;
}

void Subscriptions::release(const std::string& key) {
    if (--use(key).value().members > 0) return;
    bytes_ -= stored_size(at(key));
    body(key).reset();
    use(key).reset();
}

bool Subscriptions::needs_matches(const std::string& key, uint64_t list_version) {
    const SubscriptionUse& own = use(key).value();
    const int64_t age_ms = store_.now_ms() - own.matched_ms;
    return own.has_pattern &&
           (own.list_version != list_version || age_ms < 0 || age_ms >= kMatchesKeptMs);
}

bool Subscriptions::set_matches(const std::string& key, uint64_t list_version,
                                const Names& matches) {
    SubscriptionUse& own = use(key).value();
    own.list_version = list_version;
    own.matched_ms = store_.now_ms();
    Subscription& subscription = body(key).value();
    if (subscription.matches == matches) return false;
    bytes_ -= stored_size(subscription);
    subscription.matches = matches;
    bytes_ += stored_size(subscription);
    return true;
}

}  // namespace asterias::consumer::epochs
