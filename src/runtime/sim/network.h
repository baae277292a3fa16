// runtime/sim/network.h: all links, listeners, connections and connection attempts of a World.
// Internal to this room; scenarios use the methods of World.
//
// Fault model. A stream keeps its bytes in order and whole while it lives, whatever its link does:
// a lost segment is late, and holds up what follows it. It may lose its tail by breaking, and it
// may change bytes silently (corrupt_ppm). A cut link carries nothing; streams over it stall until
// it heals, or until their sender gives up after 5 to 20 s. Connection attempts repeat their SYN
// after 1, 2, 4 ... s. A narrowed link is as a cut one to the segments above its size, as a path
// with a wrong MTU is. Nothing here orders one connection against another.
#pragma once

#include <coroutine>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "base/chain.h"
#include "runtime/sim/kernel.h"
#include "runtime/sim/node.h"

namespace asterias::sim {

class SimShard;
class SimConnection;
class Network;

struct Packet {
    enum class Kind : uint8_t { Established, Data, End, Reset };
    Kind kind;
    bool lost;  // sent into a cut: needs a retransmission once the cut is healed
    Instant at;
    Bytes data;
};

// One end: what it has yet to send, what it has on the way to the other end, what it has received.
struct End {
    enum class State : uint8_t {
        Pending,  // the connection is being established
        Open,     // a SimConnection exists, or existed and is flushing
        Closed,   // closed by its owner or dead with its process
    };
    State state = State::Pending;
    NodeIndex node = kNoNode;
    SimShard* shard = nullptr;  // null when Closed
    SimConnection* connection = nullptr;
    port::PeerIdentity peer;
    bool silent = false;  // the process died and nobody answers for it

    // Sending. At most one Packet event is under way: for the front of in_flight.
    Chain out;
    bool linger = false;  // close once `out` is sent
    bool above_high_mark = false;
    std::optional<size_t> drain_mark;
    bool output_ends = false;  // the end of file follows `out`, and has not been sent
    std::deque<Packet> in_flight;
    size_t bytes_in_flight = 0;
    Instant last_arrival{};
    bool packet_scheduled = false;
    uint64_t flights_dropped = 0;  // Packet events of an earlier flight are void
    bool window_scheduled = false;
    bool stalled = false;
    uint64_t stall_count = 0;

    // Receiving.
    std::vector<Bytes> arrived;  // in the kernel
    size_t bytes_arrived = 0;
    Bytes unread;        // read by the runtime, shown to the handler and not consumed
    size_t wanted = 0;   // Consumed::wanted
    bool fresh = false;  // `unread` may be shown again
    bool end_arrived = false, end_told = false;
    bool drained = false;          // on_drained is due
    std::optional<Error> failure;  // the connection is gone
    bool failure_told = false;
    bool serve_queued = false;

    void drop_output() {
        out.clear();
        in_flight.clear();
        bytes_in_flight = 0;
        last_arrival = {};
        stalled = packet_scheduled = false;
        ++flights_dropped;
    }
    // Bytes for this end are still welcome.
    bool accepts() const { return state != State::Closed && !linger && !failure; }
};

struct Stream {
    uint64_t id;
    uint64_t listener;
    uint64_t dial;
    size_t window_bytes;
    bool reaped = false;
    End ends[2];  // 0: who connected, 1: who accepted

    uint64_t key(int side) const { return id * 2 + static_cast<uint64_t>(side); }
};

// One TCP-like connection, both ends of it, as the network sees it.
class SimConnection final : public port::Connection {
public:
    SimConnection(Network& network, Stream& stream, int side);
    ~SimConnection() override;
    void start(port::ConnectionHandler& handler) override;
    Chain& out() override;
    size_t unsent() const override;
    void pause_reading(bool paused) override;
    void drain_to(size_t bytes) override;
    void end_output() override;
    void close_after_flush() override;
    const port::PeerIdentity& peer() const override { return peer_; }

    port::ConnectionHandler* handler() const { return handler_; }
    bool paused() const { return paused_; }
    void detach() { stream_ = nullptr; }

private:
    Network& network_;
    Stream* stream_;  // null once closed, or when its node has crashed
    const int side_;
    const port::PeerIdentity peer_;
    port::ConnectionHandler* handler_ = nullptr;
    bool paused_ = false;
    Chain nowhere_;  // output of a closed connection
};

// Network::connect's state: lives in the frame of the awaiting coroutine, so that its destruction
// abandons the attempt.
class Dialing {
public:
    Dialing(Network& network, SimShard& shard, port::Address to, std::string expected,
            Duration timeout);
    ~Dialing();
    Dialing(const Dialing&) = delete;
    Dialing& operator=(const Dialing&) = delete;

    bool await_ready() const noexcept { return result.has_value(); }
    void await_suspend(std::coroutine_handle<> h) noexcept { waiter = h; }
    Result<std::unique_ptr<port::Connection>> await_resume() { return std::move(*result); }

    Network& network;
    SimShard& shard;
    const port::Address to;
    const std::string expected;
    uint64_t id = 0;
    uint64_t stream = 0;  // 0: none yet
    uint32_t syns = 0;
    port::TimerId timer{};
    std::coroutine_handle<> waiter;
    std::optional<Result<std::unique_ptr<port::Connection>>> result;
};

class Network {
public:
    // `nodes` grows at its end only; its elements stay in place.
    Network(Kernel& kernel, std::deque<Node>& nodes) : kernel_(kernel), nodes_(nodes) {}

    // For shards, within a turn.
    bool flush(SimShard& shard);  // false: the node crashed on the way
    void serve(SimShard& shard, uint64_t key);
    void accept(SimShard& shard, uint64_t stream);
    void finish_dial(uint64_t dial);

    // For World.
    void on_event(const Event& event);
    void node_gone(Node& node, Farewell farewell);
    void node_booted(Node& node);
    void reap();  // frees streams that both ends are done with; no pointer to one may be held
    size_t stream_count() const { return streams_.size(); }

    void set_default_link(const LinkProfile& profile) { default_profile_ = profile; }
    void set_link(NodeIndex from, NodeIndex to, const LinkProfile& profile);
    void cut(NodeIndex from, NodeIndex to);
    void narrow(NodeIndex from, NodeIndex to, size_t segment_bytes_max);
    void heal(NodeIndex from, NodeIndex to);
    void heal_all();
    void clog(NodeIndex from, NodeIndex to, Duration duration);
    void break_streams(NodeIndex a, NodeIndex b, Farewell farewell);
    void set_identity_hook(IdentityHook hook) { identity_hook_ = std::move(hook); }
    void set_tap(Tap tap) { tap_ = std::move(tap); }

    // For the port objects of this room.
    Result<std::unique_ptr<port::Listener>> listen(SimShard& shard, const port::Address& address,
                                                   port::AcceptHandler accept);
    void unlisten(uint64_t id) { listeners_.erase(id); }
    Result<std::unique_ptr<port::Listener>> serve_datagrams(SimShard& shard,
                                                            const port::Address& address,
                                                            size_t reply_bytes_max,
                                                            port::DatagramHandler& handler);
    void stop_serving(uint64_t id) { servers_.erase(id); }
    void send_datagram(SimShard& from, const port::Address& to, std::string bytes,
                       std::function<void(std::string_view)> on_reply);
    void dial(Dialing& dialing);
    void abandon(Dialing& dialing);
    void complete(Dialing& dialing, Result<std::unique_ptr<port::Connection>> result);
    void time_out(uint64_t dial);
    void queue_serve(Stream& stream, int side);
    void close(Stream& stream, int side, bool flush_first);

private:
    struct Link {
        bool cut = false;
        size_t segment_bytes_max = SIZE_MAX;
        bool has_profile = false;
        LinkProfile profile;
        Instant clogged_until{}, free_at{};
    };
    struct Listening {
        port::Address address;
        SimShard* shard;
        std::shared_ptr<port::AcceptHandler> accept;
    };
    struct Serving {
        uint16_t port;
        SimShard* shard;
        size_t reply_bytes_max;
        port::DatagramHandler* handler;
    };
    struct Flying {
        NodeIndex from, to;
        uint16_t port;  // 0: it is a reply
        std::string bytes;
        uint32_t client_epoch;
        ShardId client_shard;
        std::function<void(std::string_view)> on_reply;
    };

    Link& link(NodeIndex from, NodeIndex to);
    const LinkProfile& profile(const Link& link) const {
        return link.has_profile ? link.profile : default_profile_;
    }
    Node& node(NodeIndex index) { return nodes_[slot_of(index)]; }
    Node* find_host(SimShard& from, std::string_view host);
    Stream* find(uint64_t id);
    std::optional<port::PeerIdentity> identity(NodeIndex presenter, NodeIndex viewer,
                                               uint64_t dial);

    // Sending (transmit.cc).
    Instant transit(Link& link, size_t bytes);
    void send(Stream& stream, int side, Packet::Kind kind, Bytes data);
    void send_reset(Stream& stream, int side);
    void schedule_packet(Stream& stream, int side);
    void pump(Stream& stream, int side);
    void send_segment(Stream& stream, int side, Bytes data);
    Bytes corrupted(const Bytes& data);
    void check_marks(Stream& stream, int side);
    void stall(Stream& stream, int side);
    void resume_stalled(Stream& stream, int side);
    void break_stream(Stream& stream, Farewell farewell);

    // Receiving.
    void on_packet(Stream& stream, uint64_t side_and_flight);
    void on_window(Stream& stream, int side);
    void on_give_up(Stream& stream, uint64_t side_and_stall);
    void arrive(Stream& stream, int sender, Packet packet);
    void establish(Stream& stream);
    void fail_end(Stream& stream, int side, Error why);
    bool show_data(Stream& stream, int side, SimConnection& connection);
    void window_opened(Stream& stream, int receiver);

    // Connecting (dial.cc).
    void on_syn(uint64_t dial);
    void on_refused(uint64_t dial);
    void refuse(Dialing& dialing, NodeIndex by);
    void retry_syn(Dialing& dialing);
    Stream* new_stream(Dialing& dialing, uint64_t listener, port::PeerIdentity dialer_shown,
                       port::PeerIdentity acceptor_shown);
    uint64_t choose_listener(Node& target, const port::Address& to);

    // Datagrams (datagrams.cc).
    void launch(const Flying& datagram);
    void on_datagram(uint64_t id);
    void answer_datagram(uint64_t server, Flying datagram);

    void close_end(Stream& stream, int side);
    void forget_open_end(Stream& stream, int side);
    void done_with(Stream& stream);

    Kernel& kernel_;
    std::deque<Node>& nodes_;
    LinkProfile default_profile_;
    std::vector<std::vector<Link>> links_;  // by sender, receiver
    std::map<uint64_t, std::unique_ptr<Stream>> streams_;
    std::vector<uint64_t> reapable_;
    std::map<uint64_t, Listening> listeners_;
    std::map<uint64_t, Dialing*> dials_;
    std::map<uint64_t, Serving> servers_;
    std::map<uint64_t, Flying> flying_;
    uint64_t next_id_ = 1;
    uint16_t next_port_ = 40'000;
    IdentityHook identity_hook_;
    Tap tap_;
};

std::unique_ptr<port::Net> make_net(Network& network, SimShard& shard);

}  // namespace asterias::sim
