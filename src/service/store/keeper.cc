#include "service/store/keeper.h"

#include <algorithm>

#include "base/backoff.h"
#include "core/trust/trust.h"
#include "service/node/shard/options.h"
#include "service/store/limits.def"

namespace asterias::node {
namespace {

constexpr Duration kTicketPauseLeast = milliseconds(50), kTicketPauseMost = seconds(2);
constexpr Duration kTicketLook = seconds(60);
constexpr Duration kOfferTime = kStoreCheckTime + seconds(120);

std::unexpected<Error> lacks_host() {
    return fail(Errc::Unsupported, "this node cannot open a store for backups");
}

std::string checks_of(const std::string& id) { return "stream/checks/" + id; }

}  // namespace

StoreKeeper::StoreKeeper(ClusterAccess& access, CallTable& calls, Scheduled scheduled, Log log)
    : access_(access), host_(access.options().stores), scheduled_(std::move(scheduled)), log_(log) {
    calls.add(kStoreTicket, [this](Bytes id) { return answer_ticket(std::move(id)); });
    calls.add(kStoreCheck, [this](Bytes payload) { return answer_check(std::move(payload)); });
}

port::Task<> StoreKeeper::run() {
    if (!host_) co_return;
    std::string told;
    for (Backoff backoff(kTicketPauseLeast, kTicketPauseMost); !access_.closing();) {
        const CataloguePtr known = access_.catalogue();
        const std::string id = scheduled_(*known);
        Result<> fetched;
        if (!id.empty()) fetched = co_await fetch(id);
        if (fetched) {
            backoff.reset();
            offered_until_.erase(id);
            co_await forget_unused();
        }
        const Duration pause = fetched ? kTicketLook : backoff.next();
        if (pause == kTicketPauseMost && std::exchange(told, id) != id)
            log_.warn(fetched.error().context);
        co_await access_.pause(pause, known->generation);
    }
    host_->close();
}

port::Task<Result<>> StoreKeeper::fetch(std::string id) {
    if (!host_->ticket(id).empty()) co_return Result<>{};
    std::string why = "there is no other node";
    const CataloguePtr known = access_.catalogue();
    for (const catalogue::Member& member : known->nodes) {
        if (member.node == access_.self() || access_.closing()) continue;
        const auto ticket =
            co_await access_.call(member, kStoreTicket, Bytes::copy(id), ClusterAccess::kAsk);
        const Result<> kept = ticket ? host_->keep(id, *ticket) : std::unexpected(ticket.error());
        if (kept) co_return kept;
        why = "node " + to_string(member.node) + ": " + kept.error().context;
    }
    co_return fail(Errc::Unavailable, "this node lacks the keys of the backup store (" + why +
                                          "). If no node has them, run asterias backup schedule");
}

port::Task<> StoreKeeper::forget_unused() {
    std::erase_if(offered_until_, [this](const auto& one) { return one.second < access_.now(); });
    std::vector<std::string> unused = host_->ids();
    const std::string known = scheduled_(*access_.catalogue());
    std::erase_if(unused,
                  [&](const auto& id) { return id == known || offered_until_.contains(id); });
    if (unused.empty()) co_return;
    const auto newest = co_await access_.read_record();
    if (!newest) co_return;
    for (const std::string& id : unused)
        if (id != scheduled_(newest->catalogue) && id != scheduled_(*access_.catalogue()) &&
            !offered_until_.contains(id))
            host_->forget(id);
}

port::Task<Result<port::StoreHost::Opened>> StoreKeeper::open(std::string id) {
    if (!host_) co_return lacks_host();
    CO_TRY(co_await fetch(id));
    co_return host_->open(id);
}

port::Task<Result<StoreKeeper::Installed>> StoreKeeper::install(Bytes ticket) {
    if (!host_) co_return lacks_host();
    if (offered_until_.size() >= kStoreOffersMax)
        co_return fail(Errc::Unavailable,
                       "too many stores were tried in the last minutes (store-checks-max)");
    const std::string id = std::to_string(access_.shard().entropy().next());
    CO_TRY(host_->keep(id, ticket));
    offered_until_[id] = access_.now() + kOfferTime;
    const auto opened = host_->open(id);
    Result<> checked = opened ? Result<>() : std::unexpected(opened.error());
    if (checked) checked = co_await check_from_all(id, *opened);
    offered_until_[id] = access_.now() + kOfferTime;
    if (checked) co_return Installed{id, opened->target, opened->is_encrypted};
    offered_until_.erase(id);
    host_->forget(id);
    co_return std::unexpected(checked.error());
}

// This node writes a file with random content. Each other node reads that file, and writes its own.
port::Task<Result<>> StoreKeeper::check_from_all(std::string id, port::StoreHost::Opened store) {
    const std::string own = checks_of(id) + "-" + to_string(access_.self());
    const auto failure = [&store](NodeId node, const Error& error) {
        return fail(Errc::Conflict, "node " + to_string(node) + " cannot use " + store.target +
                                        ", so nothing was changed: " + error.context);
    };
    const auto written = co_await store.files->put(own, Bytes::copy(id));
    if (!written) co_return failure(access_.self(), written.error());
    std::vector<catalogue::Member> others = co_await access_.reachable();
    std::erase_if(others, [this](const auto& member) { return member.node == access_.self(); });
    wire::Writer question;
    question.bytes(id).bytes(host_->ticket(id)).bytes(own);
    const Bytes payload = question.take();
    const auto answers = co_await access_.call_all(others, kStoreCheck, payload, kStoreCheckTime);
    const auto listed = co_await store.files->list("stream/checks");
    std::vector<std::string> names = {own};
    for (const catalogue::Member& member : others)
        names.push_back(checks_of(id) + "-" + to_string(member.node));
    const auto removed = co_await store.files->remove(names);
    for (size_t i = 0; i < others.size(); ++i)
        if (!answers[i]) co_return failure(others[i].node, answers[i].error());
    if (!listed) co_return failure(access_.self(), listed.error());
    if (!removed) co_return failure(access_.self(), removed.error());
    co_return Result<>{};
}

port::Task<Result<Bytes>> StoreKeeper::answer_check(Bytes payload) {
    if (!host_) co_return lacks_host();
    wire::Reader in(payload);
    const std::string id(in.text());
    const Bytes ticket = in.bytes();
    const std::string first(in.text());
    if (!in.ok()) co_return fail(Errc::InvalidArgument, "the request is damaged");
    if (offered_until_.size() >= kStoreOffersMax)
        co_return fail(Errc::Unavailable,
                       "too many stores were tried in the last minutes (store-checks-max)");
    CO_TRY(host_->keep(id, ticket));
    offered_until_[id] = access_.now() + kOfferTime;
    const auto store = CO_TRY(host_->open(id));
    const auto read = co_await store.files->get(first);
    if (!read && read.error().code == Errc::NotFound)
        co_return fail(Errc::Conflict,
                       "it does not see a file that another node wrote there. All nodes must "
                       "share the store, such as a mounted directory or rclone:REMOTE:PATH");
    if (!read) co_return std::unexpected(read.error());
    const std::string own = checks_of(id) + "-" + to_string(access_.self());
    CO_TRY(co_await store.files->put(own, *read));
    co_return Bytes();
}

port::Task<Result<Bytes>> StoreKeeper::answer_ticket(Bytes id) {
    const Bytes ticket = host_ ? host_->ticket(id.str()) : Bytes();
    if (ticket.empty()) co_return fail(Errc::Unavailable, "it lacks them too");
    co_return ticket;
}

Result<trust::Identity> StoreKeeper::identity(bool is_encrypted) const {
    const Options& options = access_.options();
    trust::Identity identity;
    identity.authority_certificates = trust::trust_of(*access_.catalogue()).authority;
    if (is_encrypted && options.keyring && !identity.authority_certificates.empty()) {
        identity.authority_key = options.keyring->authority_key();
        if (identity.authority_key.empty())
            return fail(Errc::Unavailable, "this node lacks the key of the authority");
    }
    if (options.cipher)
        for (const port::MasterKey& key : options.cipher->master_keys())
            identity.master_key_ids.push_back(key.id);
    return identity;
}

}  // namespace asterias::node
