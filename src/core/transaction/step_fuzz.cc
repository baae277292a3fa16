// Fuzzes the messages between transaction coordinators and leaders, and a group's stored records.
// Each step that decodes is also evaluated, and the ledger must accept its writes.
#include <cstdlib>

#include "core/store/command.h"
#include "core/transaction/participant.h"

using namespace asterias;
using namespace asterias::txn;

namespace {

constexpr GroupId kGroup{3};
constexpr KeyspaceId kKeyspace{2};

void require(bool condition) {
    if (!condition) std::abort();
}

void take_step(const Bytes& data, Ledger& ledger) {
    const kv::Command part{.op = kv::Op::Del, .keys = {Bytes::literal("k")}};
    for (const kv::Op op : {kv::Op::Batch, kv::Op::Step, kv::Op::Peek}) {
        kv::Command command{.op = op, .values = {data}};
        if (op == kv::Op::Batch) command.batch = {part};
        const auto step = step_of(command);
        if (!step) continue;
        require(step_of(command_of(*step, command.batch)).value() == *step);
        const std::map<Bytes, Bytes> state;
        kv::MapView view(state);
        const kv::Context context{1,       HybridTime(5), kv::revision_of(LogIndex(9), 0),
                                  nullptr, kGroup,        &view};
        if (step->what == Step::What::Fetch) (void)fetch(step->data, kKeyspace, context);
        require(is_optimistic(command) == !step->seen.empty());
        kv::Evaluation evaluation{kv::Reply::list(), {}};
        if (is_optimistic(command)) evaluation = evaluate_optimistic(*step, kKeyspace, context);
        if (op == kv::Op::Peek) continue;
        if (op == kv::Op::Step) evaluation = evaluate(ledger, *step, kKeyspace, context);
        conclude(ledger, *step, command, false, evaluation);
        for (const kv::Write& write : evaluation.writes)
            if (write.key[0] == static_cast<uint8_t>(kv::Space::Prepared))
                require(ledger.note(write).has_value());
    }
}

// Runs several steps on one ledger, so that later steps meet earlier intents and decisions.
void take_steps(const Bytes& data) {
    Ledger ledger(kGroup);
    for (wire::Reader in(data); !in.at_end();)
        take_step(in.bytes(), ledger);
    require(decode_unfinished(encode(ledger.unfinished())).value() == ledger.unfinished());
}

void take_record(const Bytes& data) {
    wire::Reader in(data);
    const kv::Write write{in.bytes(), in.bytes()};
    Ledger ledger(kGroup);
    if (!ledger.note(write)) return;
    for (const Unfinished& one : ledger.unfinished())
        (void)evaluate(ledger, {.what = Step::What::Resolve, .id = one.id, .commits = true},
                       kKeyspace, {});
    require(ledger.note({write.key, {}}).has_value() || ledger.is_empty());
    require(!ledger.has_locks());
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    if (size == 0) return 0;
    const Bytes data = Bytes::copy({reinterpret_cast<const char*>(bytes) + 1, size - 1});
    switch (bytes[0] % 5) {
        case 0:
            take_steps(data);
            break;
        case 1:
            take_record(data);
            break;
        case 2:
            if (const auto effects = decode_effects(data))
                require(decode_effects(encode_effects(*effects)).value().writes == effects->writes);
            break;
        case 3:
            if (const auto all = decode_unfinished(data))
                require(decode_unfinished(encode(*all)).value() == *all);
            break;
        default:
            (void)decode_fetched(data);
    }
    return 0;
}
