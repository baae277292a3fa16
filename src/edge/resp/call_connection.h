// edge/resp/call_connection.h: the connection of a session that runs one edge::Call for another
// door. It lies in memory: it sends the commands of the call, reads their replies, and ends.
#pragma once

#include "edge/resp/context.h"
#include "edge/shared/call.h"

namespace asterias::edge_resp {

class CallConnection final : public port::Connection {
public:
    CallConnection(port::Shard& shard, edge::Call call, edge::Answered done);
    // Answers UNKNOWN if the session ends before its last reply.
    ~CallConnection() override;

    const edge::Call& call() const { return call_; }
    edge::GiveUp give_up();
    // Each command on its way to the store passes these two, and so does its outcome.
    void prepare(kv::Command& command);
    void conclude(execute::Outcome& outcome);

    void start(port::ConnectionHandler& handler) override;
    Chain& out() override;
    size_t unsent() const override { return 0; }
    void pause_reading(bool paused) override;
    void close_after_flush() override { handler_ = nullptr; }
    const port::PeerIdentity& peer() const override { return call_.peer; }

private:
    void advance_soon();
    void advance();
    void read_replies();

    port::Shard& shard_;
    edge::Call call_;
    edge::Answered done_;  // empty when it was called
    edge::Answer answer_;
    port::ConnectionHandler* handler_ = nullptr;
    Bytes unread_;
    Chain out_;
    resp::ReplyParser parser_;
    size_t replies_ = 0, replies_due_ = 1;
    size_t batch_replies_ = 0;
    bool paused_ = false, posted_ = false, given_up_ = false;
    Anchor<CallConnection> anchor_{*this};
};

}  // namespace asterias::edge_resp
