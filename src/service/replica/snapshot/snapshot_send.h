// service/replica/snapshot/snapshot_send.h: one snapshot on its way to one peer: reads a frozen
// view in pieces, off the shard, and keeps a bounded number of them unanswered. So the next piece
// is read while earlier ones travel and are staged.
// Memory: one piece being read, and the places of those unanswered. Threading: one shard.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "core/store/facet.h"
#include "port/shard.h"
#include "port/sync.h"
#include "service/replica/snapshot/snapshot.h"

namespace asterias::replica {

// Returns the bytes per second at which a new replica is filled, or 0 for no limit. `chosen` is the
// setting balance-rate. Without it, only the groups in the bulk engine move at the disk's rate.
inline uint64_t copy_rate_of(std::optional<uint64_t> chosen, bool is_bulk) {
    return chosen.value_or(is_bulk ? 0 : uint64_t{32} * 1024 * 1024);
}

struct SnapshotPace {
    size_t piece_bytes = 1024 * 1024;              // and the pair that passes it
    size_t unanswered_max = 8;                     // pieces
    Duration ask_after = milliseconds(1000);       // no answer for so long: ask where the peer is
    Duration give_up_after = milliseconds(30000);  // no progress for so long
    // A large transfer waits so long instead, as over a broken connection or for a long install.
    Duration resume_within = seconds(600);
};

class SnapshotSender {
public:
    // The way to the peer. False: there is none now, nothing was sent.
    using Send = std::function<bool(const SnapshotMessage&)>;

    // `node` is where the peer lives. `blank`: of each message, but for its body. `view` is of
    // head.meta.index. `slot` is held, and run() gives it back. The references outlive run().
    SnapshotSender(port::Shard& shard, port::Engine& engine, SnapshotPace pace, NodeId node,
                   SnapshotMessage blank, SnapshotHead head, std::vector<port::Span> spans,
                   std::shared_ptr<port::EngineSnapshot> view, SnapshotSlot slot, Send send);

    // Has the rows checked as those of this facet. Before run().
    void set_facet(kv::Facet facet) { facet_ = facet; }
    // Lets the peer pull the snapshot. `names` is of the same index as the view. Before run().
    void offer(std::shared_ptr<port::NamedView> names) { names_ = std::move(names); }
    std::shared_ptr<port::NamedView> names() const { return ended_ ? nullptr : names_; }
    uint64_t id() const { return blank_.id; }

    // Ends when the peer says that it is installed (true), or when it is given up: the peer
    // refuses, makes no progress, the view cannot be read, stop(). Once.
    port::Task<bool> run();
    void on_reply(const SnapshotReply& reply);
    void on_peer_down();
    void tick();  // at least every 20 ms
    // In bytes per second, or 0 for no limit.
    void set_rate(uint64_t rate) { rate_ = rate; }
    // Whether the transfer may be without progress for SnapshotPace::resume_within.
    void set_worth_resuming(bool is_worth) { is_worth_resuming_ = is_worth; }
    void stop(std::string why);

    // Whether no piece can be sent: the peer has not said where it is, or it has all pieces.
    bool awaits_peer() const { return view_ && (asking_ || answered_.end); }
    NodeId node() const { return node_; }
    const SnapshotHead& head() const { return head_; }
    uint64_t bytes() const { return answered_.bytes; }  // sent and answered
    uint64_t resumed() const {
        return resumed_;
    }  // went on where the peer was, not at its beginning
    const std::string& why() const { return why_; }
    const std::optional<Error>& unreadable() const { return unreadable_; }  // the view: ended by it

private:
    // Between two pieces.
    struct Place {
        uint64_t next = 0;  // the number of the piece that begins here
        size_t span = 0;
        Bytes from;  // in the span; empty: at its beginning
        uint64_t pairs = 0, bytes = 0;
        uint32_t crc = 0;  // of all before
        bool end = false;  // the last piece is before
    };
    void ask(Duration after);
    bool answered(uint64_t next);
    size_t size_of_piece(uint64_t number);
    port::Task<> send_piece();
    bool send(SnapshotMessage::Body body);

    port::Shard& shard_;
    port::Engine& engine_;
    const SnapshotPace pace_;
    const NodeId node_;
    const SnapshotMessage blank_;
    const SnapshotHead head_;
    const std::vector<port::Span> spans_;
    std::shared_ptr<port::EngineSnapshot> view_;  // null once the peer pulls
    std::shared_ptr<port::NamedView> names_;
    SnapshotSlot slot_;
    const Send send_;
    port::Signal changed_;

    Place answered_;                // all before is answered
    std::deque<Place> unanswered_;  // behind each piece that is on its way
    uint64_t rewound_ = 0;          // how often: a piece read before that is not sent
    bool asking_ = true;
    bool reading_ = false;  // the engine, for the next piece
    bool ended_ = false, delivered_ = false;
    bool is_worth_resuming_ = false;
    std::string why_;
    std::optional<Error> unreadable_;
    kv::Facet facet_ = kv::Facet::None;
    uint64_t resumed_ = 0;
    Instant heard_, next_ask_, progress_;
    uint64_t rate_ = 0;
    Instant next_piece_;  // by the rate
    uint64_t first_unread_ = 0;
    std::map<uint64_t, size_t> piece_sizes_;  // by the first piece that has the size
};

}  // namespace asterias::replica
