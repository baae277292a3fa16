#include "edge/certificate/attempt.h"

#include "base/backoff.h"
#include "edge/certificate/limits.def"
#include "facet/certificate/calls.h"
#include "facet/certificate/schedule.h"
#include "port/co_try.h"
#include "wire/errors/kinds.h"
#include "wire/json/writer.h"

namespace asterias::edge_certificate {
namespace {

using acme::Status;
using certificate::Issued;

constexpr Duration kSaveTime = seconds(10);
constexpr Duration kFirstPoll = milliseconds(250), kLongestPoll = seconds(5);
// If the node dies before it has stored an order, the next attempt begins this much later.
constexpr int64_t kClaimMs = 10'000;

std::unexpected<Error> cancelled() { return fail(Errc::Cancelled, "the attempt was stopped"); }

}  // namespace

Attempt::Attempt(port::Shard& shard, execute::Strategy& store,
                 const CertificateCache& certificate_cache, const std::string& name)
    : store_(store),
      vault_(certificate_cache.vault()),
      name_(name),
      account_(certificate_cache.account()->serial),
      stored_(*certificate_cache.all().at(name).text),
      record_(certificate_cache.all().at(name).record),
      task_waits_(shard),
      client_(task_waits_, vault_, *certificate_cache.account()) {}

// A stopped attempt sends nothing, because a command would create a dropped keyspace again.
port::Task<Result<>> Attempt::save() {
    if (task_waits_.is_stopped()) co_return cancelled();
    const certificate::Swap change{std::string(certificate::kPrefix) + name_, stored_,
                                   members::encode(record_).str()};
    saved_.reset();
    store_.execute({.command = command_of(change), .remaining = kSaveTime, .stream = {}},
                   [weak = anchor_.weak()](const execute::Outcome& outcome) {
                       Attempt* self = weak.get();
                       if (!self) return;
                       self->saved_ = outcome.reply;
                       self->task_waits_.wake();
                   });
    const std::function<bool()> is_answered = [this] { return saved_.has_value(); };
    co_await task_waits_.wait(2 * kSaveTime, is_answered);
    is_refused_ = saved_ && saved_->kind == kv::Reply::Kind::Error &&
                  errors::is(saved_->text.view(), errors::OutOfMemory);
    if (is_refused_) co_return fail(Errc::Limit, saved_->text.str());
    if (!saved_ || saved_->kind != kv::Reply::Kind::Integer || saved_->integer != 1) {
        task_waits_.stop();
        co_return cancelled();
    }
    stored_ = change.text;
    co_return Result<>();
}

port::Task<Result<>> Attempt::run() {
    if (std::exchange(renewal().account, account_) != account_) {
        renewal().order.clear();
        renewal().failures = 0;
        renewal().hold_ms = 0;
    }
    renewal().retry_ms = now_ms() + kClaimMs;
    CO_TRY(co_await save());
    auto issued = co_await obtain();
    if (issued) {
        certificate::Certificate with_order = record_;
        note_success(record_, std::move(*issued), now_ms());
        const Result<> saved = co_await save();
        if (saved || saved.error().code == Errc::Cancelled) co_return saved;
        record_ = std::move(with_order);
        issued = std::unexpected(saved.error());
    }
    note_failure(renewal(), issued.error().context, pause(), now_ms());
    CO_TRY(co_await save());
    co_return std::unexpected(issued.error());
}

port::Task<Result<Issued>> Attempt::obtain() {
    CO_TRY(co_await client_.log_in());
    const bool is_resumed = !renewal().order.empty() && vault_.has_key_of(renewal().key);
    if (!is_resumed) CO_TRY(co_await place_order());
    auto issued = co_await follow_order();
    if (!issued && issued.error().code == Errc::InvalidArgument) {
        renewal().order.clear();
        renewal().key = {};
    }
    co_return issued;
}

port::Task<Result<>> Attempt::place_order() {
    const json::Array identifiers = json::Array::of(renewal().hosts, [](const std::string& host) {
        return json::Object().add("type", "dns").add("value", host);
    });
    std::string request = json::Object().add("identifiers", identifiers).text();
    const acme::Response placed =
        CO_TRY(co_await client_.post(client_.directory().new_order, std::move(request)));
    CO_TRY(acme::read_url(placed.location));
    renewal().order = placed.location;
    renewal().key = vault_.seal(vault_.pki.make_key());
    renewal().retry_ms = 0;
    co_return co_await save();
}

// Errors: InvalidArgument if the order is of no further use.
port::Task<Result<Issued>> Attempt::follow_order() {
    key_ = CO_TRY(vault_.open(renewal().key));
    const port::Clock& clock = task_waits_.shard.clock();
    const Instant deadline = clock.now() + kOrderTimeMax;
    Backoff polls(kFirstPoll, kLongestPoll);
    for (bool has_begun = false;;) {
        const acme::Response response = CO_TRY(co_await client_.post(renewal().order));
        const acme::Order order = acme::read_order(response.body);
        if (order.status == Status::Valid) co_return co_await download(order);
        if (order.status == Status::Invalid) {
            Error why = co_await why_invalid(order);
            co_return std::unexpected(std::move(why));
        }
        if (order.status == Status::Pending && !std::exchange(has_begun, true))
            CO_TRY(co_await begin_validation(order));
        if (order.status == Status::Ready) {
            const std::string der = CO_TRY(vault_.pki.make_request(key_, renewal().hosts));
            std::string request = json::Object().add("csr", acme::to_base64url(der)).text();
            CO_TRY(co_await client_.post(order.finalize, std::move(request)));
            polls.reset();
        }
        const Duration rest = std::max(polls.next(), pause());
        if (clock.now() + rest > deadline)
            co_return fail(Errc::Timeout,
                           "the CA has not finished the order in time (acme-order-time-max)");
        co_await task_waits_.wait(rest);
        if (task_waits_.is_stopped()) co_return cancelled();
    }
}

port::Task<Result<>> Attempt::begin_validation(const acme::Order& order) {
    if (order.authorizations.size() > certificate::kOrderedHostsMax)
        co_return fail(Errc::InvalidArgument, "the CA wants too many proofs (acme-hosts-max)");
    for (const std::string& url : order.authorizations) {
        const acme::Response response = CO_TRY(co_await client_.post(url));
        const acme::Authorization wanted = acme::read_authorization(response.body);
        if (wanted.status != Status::Pending) continue;
        if (wanted.challenge.empty())
            co_return fail(Errc::InvalidArgument,
                           "the CA does not offer the challenge http-01 for " + wanted.host);
        if (wanted.challenge_status == Status::Pending)
            CO_TRY(co_await client_.post(wanted.challenge, "{}"));
    }
    co_return Result<>();
}

// An order rarely says why it is invalid, but the challenge that has failed does.
port::Task<Error> Attempt::why_invalid(const acme::Order& order) {
    for (size_t i = 0; i < std::min(order.authorizations.size(), renewal().hosts.size()); ++i) {
        const auto response = co_await client_.post(order.authorizations[i]);
        if (!response) break;
        const acme::Authorization one = acme::read_authorization(response->body);
        if (!one.error.type.empty())
            co_return Error{Errc::InvalidArgument,
                            "the CA could not validate " + one.host + ": " + one.error.describe()};
    }
    co_return Error{Errc::InvalidArgument,
                    "the CA has given up the order: " + order.error.describe()};
}

port::Task<Result<Issued>> Attempt::download(const acme::Order& order) {
    const acme::Response response = CO_TRY(co_await client_.post(order.certificate));
    auto issued = vault_.admit(response.body, key_);
    if (!issued)
        co_return fail(Errc::InvalidArgument,
                       "the CA has sent an unusable certificate: " + issued.error().context);
    for (const std::string& host : renewal().hosts)
        if (std::ranges::count(issued->hosts, host) == 0)
            co_return fail(Errc::InvalidArgument, "the CA's certificate lacks the host " + host);
    if (issued->not_after_ms < now_ms())
        co_return fail(Errc::InvalidArgument, "the CA's certificate has expired already");
    co_return issued;
}

}  // namespace asterias::edge_certificate
