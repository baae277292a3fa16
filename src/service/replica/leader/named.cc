#include "service/replica/leader/named.h"

#include "core/catalogue/results.h"
#include "core/store/command.h"
#include "core/store/evaluation.h"
#include "core/store/fence.h"
#include "core/store/well_formed.h"
#include "core/transaction/step.h"
#include "service/execute/fingerprint.h"
#include "service/replica/limits.def"

namespace asterias::replica {
namespace {

constexpr std::string_view kLaterRequestDone =
    "UNKNOWN a later request with this client id has already taken effect, and the result of this "
    "one is no longer known. Send only one request at a time with a client id";

// An agent repeats a request after an outage of any length. Its ID follows the prefix of its user.
bool is_of_agent(std::string_view client) {
    return client.starts_with("agent-") ||
           (client.starts_with("user ") && client.contains(" agent-"));
}

// Below Level::Packs, a node may take every result with a deadline for that of an Idempotency-Key.
int64_t result_deadline(const kv::Command& command, const kv::Context& context) {
    if (command.request.sequence & execute::kFingerprint)
        return context.level != kv::Level::Strings ? context.now_ms + execute::kKeyLifeMs : 0;
    if (context.level < kv::Level::Packs) return 0;
    const Duration life =
        is_of_agent(command.request.client.view()) ? kAgentResultLife : kRequestResultLife;
    return context.now_ms + life / milliseconds(1);
}

// After a failed WATCH, a library repeats the transaction with the same sequence. An earlier
// attempt that is still on its way has watched the key even earlier, and fails as well.
bool is_failed_watch(const kv::Command& command, const kv::Reply& reply) {
    return reply.kind == kv::Reply::Kind::Nil &&
           !(command.request.sequence & execute::kFingerprint);
}

bool is_for_now(const kv::Reply& reply) {
    return reply.kind == kv::Reply::Kind::Error &&
           (reply.text.view() == kv::kNotReleased || reply.text.view() == kv::kUnknownEra ||
            reply.text.view() == kv::kQueueElsewhere || kv::leaves_group(reply) ||
            reply.text.view() == kv::kMayNotLeaveYet ||
            reply.text.view().starts_with(kv::kInternalError));
}

}  // namespace

Result<std::optional<kv::Reply>> answered_before(const kv::Command& command, const Bytes& stored) {
    kv::RequestResult last = TRY(kv::decode_request_result(stored));
    std::optional<kv::Reply> answer;
    if (last.sequence == command.request.sequence)
        answer = std::move(last.reply);
    else if (command.request.sequence & execute::kFingerprint)
        answer = kv::Reply::error(execute::kKeyReused);
    else if (last.sequence > command.request.sequence)
        answer = kv::Reply::error(kLaterRequestDone);
    if (!answer || !command.is_step()) return answer;
    wire::Writer out;
    kv::encode(out, *answer);
    return kv::Reply::bulk(out.take());
}

std::optional<kv::Write> result_to_store(const kv::Command& command, const kv::Reply& reply,
                                         const kv::Context& context) {
    kv::RequestResult result{command.request.sequence, {}, result_deadline(command, context)};
    if (!command.is_step()) {
        if (is_for_now(reply) || (command.op == kv::Op::Batch && is_failed_watch(command, reply)))
            return std::nullopt;
        result.reply = reply;
        return catalogue::result_write(command, command.first_key(), std::move(result),
                                       context.level);
    }
    const auto step = txn::step_of(command);
    if (!step || step->data.empty() || reply.kind != kv::Reply::Kind::Ok) return std::nullopt;
    wire::Reader in(step->data);
    result.reply = kv::decode_reply(in);
    if (!in.ok() || is_for_now(result.reply)) return std::nullopt;
    if (!step->commits && is_failed_watch(command, result.reply)) return std::nullopt;
    const Bytes* first_key = step->first_key.empty() ? nullptr : step->first_key.data();
    return catalogue::result_write(command, first_key, std::move(result), context.level);
}

}  // namespace asterias::replica
