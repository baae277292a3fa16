#include "edge/application/admin_runner.h"

#include <memory>
#include <utility>

#include "core/store/span.h"
#include "edge/file/files.h"
#include "edge/shared/gateway.h"
#include "port/co_try.h"
#include "port/sync.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_application {
namespace {

using Arrival = port::OneShot<execute::Outcome>;

// Resumes the waiting coroutine even if the callback that holds this is destroyed without a call.
class Pledge {
public:
    explicit Pledge(std::shared_ptr<Arrival> arrival) : arrival_(std::move(arrival)) {}
    Pledge(Pledge&&) noexcept = default;
    ~Pledge() {
        if (arrival_) keep({kv::Reply::error(edge::kNotServing)});
    }
    void keep(execute::Outcome outcome) {
        std::exchange(arrival_, nullptr)->set(std::move(outcome));
    }

private:
    std::shared_ptr<Arrival> arrival_;
};

Result<kv::Reply> unless_error(kv::Reply reply) {
    if (reply.kind != kv::Reply::Kind::Error) return reply;
    const bool may_pass = errors::is(reply, errors::TryAgain, errors::ClusterDown, errors::Unknown,
                                     errors::Locked, errors::Loading, errors::Busy);
    const Errc code = errors::is(reply, errors::NotFound) ? Errc::NotFound
                      : may_pass                          ? Errc::Unavailable
                                                          : Errc::Conflict;
    return fail(code, reply.text.str());
}

}  // namespace

AdminRunner::AdminRunner(edge::Gateway& gateway, std::string user_name)
    : shard_(gateway.shard), gateway_(gateway.anchor.weak()), user_name_(std::move(user_name)) {}

Result<edge::Gateway*> AdminRunner::gateway() const {
    if (!gateway_.get()) return fail(Errc::Unavailable, std::string(edge::kNotServing));
    if (shard_.clock().now() >= deadline) return fail(Errc::Timeout, "there is more to do");
    return gateway_.get();
}

port::Task<Result<kv::Reply>> AdminRunner::run(resp::Request command, uint16_t database) {
    edge::Gateway* open = CO_TRY(gateway());
    edge::Call call{.database = database, .user = {.name = user_name_}};
    call.commands.push_back(std::move(command));
    const auto arrival = std::make_shared<Arrival>(shard_);
    open->run(std::move(call), [pledge = Pledge(arrival)](edge::Answer answer) mutable {
        pledge.keep({std::move(answer.reply)});
    });
    execute::Outcome outcome = co_await *arrival;
    co_return unless_error(std::move(outcome.reply));
}

port::Task<Result<kv::Reply>> AdminRunner::ask_files(kv::Command call) {
    edge::Gateway* open = CO_TRY(gateway());
    const auto arrival = std::make_shared<Arrival>(shard_);
    edge::files_of(*open).send(
        std::move(call), edge::Files::Manner::Plain,
        [pledge = Pledge(arrival)](const kv::Reply& reply) mutable { pledge.keep({reply}); });
    execute::Outcome outcome = co_await *arrival;
    co_return unless_error(std::move(outcome.reply));
}

port::Task<Result<AdminRunner::Size>> AdminRunner::size_of(uint16_t database) {
    edge::SpanProgress span;
    span.command = {.op = kv::Op::Count, .database = database, .number = kv::kCountSize};
    for (;;) {
        edge::Gateway* open = CO_TRY(gateway());
        const auto arrival = std::make_shared<Arrival>(shard_);
        const execute::StreamId stream(open->new_client_id());
        open->strategy.execute({span.command, {}, open->options.command_timeout, stream},
                               [pledge = Pledge(arrival)](execute::Outcome answer) mutable {
                                   pledge.keep(std::move(answer));
                               });
        execute::Outcome outcome = co_await *arrival;
        if (span.take(std::move(outcome.reply), outcome.listing.get(), 0)) break;
        span.turn_to_next();
    }
    CO_TRY(unless_error(std::move(span.found)));
    // For this question, the third figure of a database is its size.
    const auto [keys, bytes] = span.figures[database];
    co_return Size{static_cast<uint64_t>(keys), static_cast<uint64_t>(bytes)};
}

}  // namespace asterias::edge_application
