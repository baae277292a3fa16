// service/replica/leader/offload.h: evaluation off the shard.
//
// Commands whose elements would have to be read from files, or are many: they are evaluated on
// another thread, against a frozen view. What only reads does not hold up anything: its place in
// the order is that of the view. A command that writes waits in a lane (lanes.h). Its evaluation
// counts if the records of its keys are still the same then, since every change of an element also
// writes the record of its key.
#pragma once

#include <map>

#include "core/catalogue/boundary.h"
#include "service/replica/leader/answers.h"
#include "service/replica/leader/lookups.h"
#include "service/replica/leader/time_shares.h"
#include "service/replica/leader/views.h"
#include "service/replica/scripts/scripting.h"

namespace asterias::replica {

// A failed CHECK or another exception ends the command, and not the node: evaluation has no side
// effects, and a gateway would send the command on to the next leader. kv::MustWait passes.
// The result is one that all nodes at `level` can decode.
kv::Evaluation evaluate_trapped(const std::function<kv::Evaluation()>& evaluate, kv::Level level);

// Evaluates a command of any kind that needs nothing but these.
kv::Evaluation evaluate_in_group(const kv::Command& command, const std::vector<Bytes>& keys,
                                 const std::vector<const kv::Record*>& records,
                                 const catalogue::Boundary& boundary, const kv::Context& context);

// All that an evaluation touches: the shard goes on meanwhile.
struct Work {
    Work(kv::Command evaluated, const Head& head, std::vector<kv::Record> found,
         const kv::Context& of_round, Overlay& overlay, ServedKeys served_keys, bool takes_long);
    void evaluate(port::EngineSnapshot& engine);
    // Without what was added to it before it was put back.
    kv::Evaluation take_evaluation();
    // True if the keys hold what they held when the work began.
    bool is_current(const std::vector<const kv::Record*>& now) const;

    kv::Command command;
    std::vector<Bytes> keys;
    std::vector<kv::Record> records;
    std::vector<bool> present;
    kv::Context context;
    kv::Deletions deletions;
    catalogue::Boundary boundary;  // only for an order
    Overlay::Frozen frozen;
    ServedKeys served;
    const bool is_long;  // as in kv::MustWait, or it has a script, which may become long
    std::unique_ptr<kv::ScriptHost> scripts;  // lent by Scripting
    std::shared_ptr<port::EngineSnapshot> view;
    kv::Evaluation evaluation;
    std::optional<Error> damage;
    // Only the shard reads and writes these.
    bool is_done = false;
    size_t own_writes = SIZE_MAX;  // of the evaluation, before the leader has added any
};

class Offload {
public:
    Offload(Group& group, Overlay& overlay, Answers& answers, Scripting& scripting,
            TimeShares& shares, AnswerExpired answer_expired)
        : group_(group),
          overlay_(overlay),
          answers_(answers),
          scripting_(scripting),
          shares_(shares),
          answer_expired_(std::move(answer_expired)) {}

    // The two calls below require this. The group is woken when it becomes true again.
    bool has_thread(bool is_long) const;
    void read(Incoming request, LogIndex depends_on, std::shared_ptr<Work> work);
    // The group is woken when the work is done.
    void evaluate(const Origin& origin, std::shared_ptr<Work> work);
    void lose(const Answer& lost);

private:
    struct LongRead {
        Incoming request;
        LogIndex depends_on;
    };
    // `read` is the number in long_reads_, or 0.
    void start(const Origin& origin, std::shared_ptr<Work> work, uint64_t read);
    port::Task<> run(std::shared_ptr<Work> work, uint64_t read);
    void conclude_read(uint64_t number, kv::Evaluation evaluation, int64_t now_ms);

    Group& group_;
    Overlay& overlay_;
    Answers& answers_;
    Scripting& scripting_;
    TimeShares& shares_;
    const AnswerExpired answer_expired_;
    std::map<uint64_t, LongRead> long_reads_;
    uint64_t next_read_ = 1;
    size_t running_ = 0, running_long_ = 0;
    Counter& started_ = group_.counter(
        "asterias_group_background_commands_total",
        "Commands executed outside the event loop, because they were long or had to read files.");
};

}  // namespace asterias::replica
