// edge/shared/caller.h: the client of one Call. It ends with its answer.
#pragma once

#include <list>

#include "edge/shared/call.h"
#include "edge/shared/commands/batch.h"

namespace asterias::edge {

class Caller final : public Client, private Batch::Output {
public:
    // `spec` is the row of the command, or that of EXEC for a transaction.
    Caller(Gateway& owner, const resp::CommandSpec& spec, Call&& call, Answered&& done);

    // Runs the call as soon as the budgets allow. `place` is in the gateway's list of calls.
    void admit(std::list<Caller>::iterator place);
    // The client has gone: a command that waits for an element or for the end of a pause ends.
    void give_up();

private:
    void refuse(std::string_view error) override;
    void refuse_with(kv::Reply&& error) override { finish(std::move(error)); }
    void send(kv::Command&& command, Show show) override;
    void begin(std::unique_ptr<Steps> steps, Show show) override;
    void ask(uint32_t tag, kv::Command&& command, size_t held) override;
    void on_outcome(uint32_t tag, execute::Outcome&& outcome) override;
    void on_answer(kv::Reply reply) override;
    void resume(const resp::CommandSpec& spec, resp::Request&& request) override;
    void on_room() override { take_turn(false); }
    void on_turn() override;
    void on_end() override;
    std::string_view door_name() const override { return call_.door; }
    const port::PeerIdentity& peer() const override { return call_.peer; }

    void put(kv::Reply&& reply, Show show) override;
    size_t run(const Queued& part) override;

    void take_turn(bool share_kept);
    std::optional<Refused> check(const resp::CommandSpec& spec, const resp::Request& request);
    bool queue_all();
    void record_discarded();
    void exec(const resp::Request& request);
    void run_here(const resp::Request& request);
    void unwrap_version(kv::Reply& reply);
    void finish_batch();
    void finish(kv::Reply&& reply);
    void count_errors(kv::Reply& reply);

    struct Transaction {
        Batch batch;
        kv::Reply stored;  // the answer of the store
    };

    const resp::CommandSpec& spec_;
    Call call_;
    Answered done_;  // empty when it was called
    Answer answer_;
    std::list<Caller>::iterator place_;
    Noted noted_;
    Show show_ = Show::AsIs;
    size_t batch_replies_ = 0;
    Queue queue_;
    std::unique_ptr<Transaction> transaction_;
    std::unique_ptr<Steps> steps_;
};

}  // namespace asterias::edge
