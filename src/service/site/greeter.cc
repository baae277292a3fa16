#include "service/site/greeter.h"

#include "core/backup/progress.h"
#include "core/site/roles.h"
#include "core/trust/trust.h"
#include "service/cluster/calls.h"
#include "service/node/shard/status.h"
#include "service/site/steps.h"
#include "service/standby/claim.h"

namespace asterias::site {
namespace {

constexpr Duration kPortsLife = seconds(10), kPortsTimeout = milliseconds(500);

int64_t millis_of(Duration time) { return time / milliseconds(1); }

}  // namespace

bool Greeter::needs_tls() const {
    return has_own_certificate_ ||
           trust::trust_of(*parts_.access.catalogue()).stage == trust::Stage::Closed;
}

port::Task<Contact> Greeter::contact() {
    node::ClusterAccess& access = parts_.access;
    const State own = state_of(*access.catalogue());
    if (own.addresses.empty() &&
        (http_ports_.empty() || access.now() - ports_asked_at_ > kPortsLife)) {
        ports_asked_at_ = access.now();
        const auto replies = co_await access.call_reachable(node::kHttp, {}, kPortsTimeout);
        for (const auto& [node, text] : replies)
            if (const auto address = port::Address::parse(text.view()))
                http_ports_[node] = address->port;
    }
    const node::CataloguePtr known = access.catalogue();
    Contact contact{own.addresses, needs_tls(), own.authority};
    for (const catalogue::Member& member : known->nodes)
        if (const auto found = http_ports_.find(member.node);
            found != http_ports_.end() && own.addresses.empty() &&
            contact.addresses.size() < kAddressesMax)
            contact.addresses.push_back(port::Address{member.peer.host, found->second}.describe());
    const std::string cluster_authority = trust::trust_of(*known).authority;
    if (!has_own_certificate_)
        contact.authority = cluster_authority;
    else if (contact.authority.empty() && own.peer.authority != cluster_authority)
        contact.authority = own.peer.authority;  // one company has usually signed for both sites
    co_return contact;
}

port::Task<Result<Greeting>> Greeter::own_greeting() {
    Contact own = co_await contact();
    const node::CataloguePtr known = parts_.access.catalogue();
    // A clone of the primary must not draw the standby to itself.
    if (phase_of(*known) == Phase::Serving && is_source_ != true) own.addresses.clear();
    Greeting greeting{state_of(*known).role, std::move(own), trust::trust_of(*known).authority,
                      own_progress(), backup::schedule_of(*known).has_value()};
    if (greeting.role.phase != Phase::Following) co_return greeting;
    standby::Record record = CO_TRY(co_await standby::read_record(parts_.access));
    greeting.seen = std::move(record.seen);
    greeting.next_keyspace = known->next;
    co_return greeting;
}

// The standby could not copy a new keyspace whose ID it has already used.
port::Task<Result<>> Greeter::skip_keyspace_ids(KeyspaceId next) {
    if (parts_.access.catalogue()->next >= next || next.value > catalogue::kNumberMax)
        co_return Result<>();
    const node::ClusterAccess::Change skip =
        [next](catalogue::Catalogue now) -> Result<catalogue::Catalogue> {
        now.next = std::max(now.next, next);
        ++now.generation;
        return now;
    };
    CO_TRY(co_await parts_.access.change_catalogue(skip));
    co_return Result<>();
}

void Greeter::forget() {
    last_.reset();
    is_source_.reset();
    answered_at_ = parts_.access.now();
    answers_ = false;
    error_.clear();
}

port::Task<> Greeter::greet() {
    auto own = co_await own_greeting();
    if (!own) co_return;
    const auto reply = co_await parts_.peer.greet(std::move(*own));
    if (parts_.access.closing() || (!reply && reply.error().code == Errc::Cancelled)) co_return;
    if (!reply && error_.empty())
        parts_.log.warn("the other site does not answer: " + reply.error().context);
    if (reply && !error_.empty()) parts_.log.info("the other site answers again");
    answers_ = reply.has_value();
    error_ = reply ? "" : reply.error().context;
    if (!reply) co_return;
    answered_at_ = parts_.access.now();
    if (!co_await react(*reply, true)) co_return;
    const node::CataloguePtr known = parts_.access.catalogue();
    const std::string authority = trust::trust_of(*known).authority;
    if (phase_of(*known) == Phase::Following && reply->role.phase == Phase::Serving &&
        !authority.empty() && !reply->cluster_authority.empty() &&
        reply->cluster_authority != authority)
        co_await adopt_authority();
}

port::Task<Result<Bytes>> Greeter::answer(Bytes greeting) {
    Greeting received = CO_TRY(stream::decode<Greeting>(greeting));
    CO_TRY(co_await react(std::move(received), false));
    const Greeting own = CO_TRY(co_await own_greeting());
    co_return stream::encode(own);
}

port::Task<Result<>> Greeter::react(Greeting greeting, bool is_reply) {
    last_ = greeting;
    received_at_ = parts_.access.now();
    parts_.on_epoch(greeting.role.epoch);
    const State before = state_of(*parts_.access.catalogue());
    const bool is_source = CO_TRY(co_await parts_.peer.has_stamps(greeting.seen));
    is_source_ = is_source;
    if (!is_source) {
        greeting.role.wants_switch = false;
        CO_TRY(co_await skip_keyspace_ids(greeting.next_keyspace));
    }
    bool has_reached = false;
    if (before.role.wants_switch && greeting.role.phase == Phase::HandedOver) {
        const auto reached = co_await parts_.mirror.has_reached(greeting.role.ends);
        has_reached = reached.value_or(false);
    }
    const Edit edit = [&](State own) -> Result<State> {
        // The greeting is from a site that has been removed since.
        if (!own.is_paired() || own.secret != before.secret) return own;
        if (!greeting.contact.addresses.empty()) own.peer = greeting.contact;
        own.peer_has_schedule = greeting.has_schedule;
        if (is_reply) own.invitation.clear();
        return after_greeting(std::move(own), greeting.role, has_reached);
    };
    if (edit(before) == before) co_return Result<>();
    CO_TRY(co_await change_state(parts_.access, edit));
    co_return Result<>();
}

// Clients must be able to verify both sites with one authority.
port::Task<> Greeter::adopt_authority() {
    const auto founding = co_await parts_.peer.founding();
    if (!founding || founding->authority_key.empty()) co_return;
    const auto replaced =
        co_await parts_.trust.replace_authority(founding->authority + founding->authority_key);
    if (!replaced)
        error_ = "its certificate authority cannot be used here: " + replaced.error().context;
}

admin::SitePeer Greeter::status() const {
    admin::SitePeer peer{
        .addresses = state_of(*parts_.access.catalogue()).peer.addresses,
        .answers = answers_,
        .silent_ms = static_cast<uint64_t>(millis_of(parts_.access.now() - answered_at_))};
    if (last_) peer.phase = word_of(last_->role.phase);
    if (!error_.empty()) peer.error = error_;
    return peer;
}

Progress Greeter::own_progress() const {
    if (phase_of(*parts_.access.catalogue()) != Phase::Following) return {};
    standby::Following now = parts_.mirror.following();
    return {.has_moment = now.moment.has_value(),
            .label_ms = now.moment ? now.moment->label_ms : 0,
            .lag_ms = millis_of(now.lag),
            .groups_to_copy = now.groups_to_copy,
            .copied_bytes = now.copied_bytes,
            .trouble = std::move(now.trouble)};
}

Progress Greeter::peer_progress() const {
    if (!last_) return {};
    Progress progress = last_->progress;
    progress.lag_ms = std::clamp<int64_t>(progress.lag_ms, 0, INT64_MAX / 2) +
                      millis_of(parts_.access.now() - received_at_);
    return progress;
}

}  // namespace asterias::site
