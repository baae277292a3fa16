// runtime/epoll/net.h: the sockets of one shard: who listens, who connects, who has output to send.
#pragma once

#include <deque>
#include <map>
#include <mutex>
#include <unordered_map>
#include <vector>

#include "base/metrics.h"
#include "port/net.h"
#include "runtime/epoll/limits.def"
#include "runtime/epoll/shard.h"
#include "runtime/epoll/socket.h"

namespace asterias::runtime {

// Which addresses this Runtime listens on. The first shard binds an address exclusively, so that a
// foreign process on it is noticed; the others then join with SO_REUSEPORT. Thread-safe.
class ListenTable {
public:
    // A listening socket. Errors: AlreadyExists (taken), InvalidArgument, Conflict (not allowed).
    Result<Fd> listen(const SocketAddress& address, int type = SOCK_STREAM);
    void closed(const port::Address& address, int type = SOCK_STREAM);

private:
    std::mutex mutex_;
    std::map<std::pair<port::Address, int>, size_t> listeners_;  // with the type of the socket
};

using Listened = Result<std::unique_ptr<port::Listener>>;

class EpollNet final : public port::Net {
public:
    explicit EpollNet(EpollShard& shard);
    ~EpollNet() override;

    Result<std::unique_ptr<port::Listener>> listen(const port::Address& address,
                                                   port::AcceptHandler accept) override;
    Result<std::unique_ptr<port::Listener>> listen(const port::Address& address, Listening how,
                                                   port::AcceptHandler accept);
    port::Task<Result<std::unique_ptr<port::Connection>>> connect(port::Address address,
                                                                  std::string expected,
                                                                  Duration timeout) override;
    port::Task<Result<std::vector<port::Address>>> look_up(port::Address address,
                                                           Duration timeout) override;
    port::Task<Result<std::unique_ptr<port::Connection>>> connect_plain(port::Address address,
                                                                        Duration timeout) override;
    port::Task<Result<std::unique_ptr<port::Connection>>> connect_tls(port::Address address,
                                                                      port::ServerTrust trust,
                                                                      Duration timeout) override;
    Result<std::unique_ptr<port::Listener>> serve_datagrams(
        const port::Address& address, size_t reply_bytes_max,
        port::DatagramHandler& handler) override;

    // The turn end: one write for each connection with output.
    void flush();
    // Lets the busy connections receive in turn, until the turn of the loop has had its share.
    void serve_streams();
    bool has_work() const { return !dirty_.empty() || !streams_.empty(); }

    // As in Runtime.
    void end_plain_clients();
    uint64_t plain_clients() const { return static_cast<uint64_t>(plain_gauge_.value()); }

    // For Socket and the listeners.
    void add_plain_client(Socket& socket, bool counted);
    void forget_plain_client(Socket& socket);
    EpollShard& shard() { return shard_; }
    SharedChunk& chunk() { return chunk_; }
    ClientMemory& memory() { return memory_; }
    size_t open() const { return open_; }
    void opened() { gauge_.set(static_cast<int64_t>(++open_)); }
    void closed() { gauge_.set(static_cast<int64_t>(--open_)); }
    void add_dirty(Socket& socket) { dirty_.push_back(&socket); }
    void add_stream(Token socket) { streams_.push_back(socket); }
    void forget_dirty(Socket& socket);
    void add_lingering(Socket& socket) { lingering_.push_back(&socket); }
    void forget_lingering(Socket& socket) { std::erase(lingering_, &socket); }
    // Handshakes under way; their sockets are owned here until they are done.
    void add_handshaking(Socket& socket) { handshaking_.push_back(&socket); }
    void forget_handshaking(Socket& socket) { std::erase(handshaking_, &socket); }
    // Null while there are less than `most`; else the one to give up for the next:
    // the oldest that never sent a byte, for connecting costs nothing; else the oldest.
    Socket* least_handshake_beyond(size_t most) const;
    // A signature costs as much as hundreds of commands: a turn takes a few.
    bool may_handshake() { return handshake_steps_++ < kHandshakeStepsPerTurn; }
    void report_bad_preamble(const std::string& peer, std::string_view why);
    void session_resumed() { resumptions_.add(); }
    void handshake_ended(bool well) { (well ? handshakes_ : handshake_failures_).add(); }

private:
    struct Lookup;
    // Calls `open` for the address. If that covers 127.0.0.1, it also tries ::1 with the same port,
    // because `localhost` resolves to either.
    Listened with_localhost(const port::Address& address,
                            const std::function<Listened(const SocketAddress&)>& open);
    port::Task<Result<std::vector<SocketAddress>>> resolve(port::Address address, Duration timeout);
    port::Task<Result<Fd>> dial(SocketAddress to, Duration timeout);
    port::Task<Result<std::unique_ptr<port::Connection>>> connect_one(SocketAddress to,
                                                                      std::string expected,
                                                                      Duration timeout);

    EpollShard& shard_;
    Gauge &gauge_, &plain_gauge_;
    Counter &handshakes_, &handshake_failures_, &resumptions_;
    SharedChunk chunk_;
    ClientMemory memory_{shard_};
    LogGate preamble_gate_;
    size_t open_ = 0;
    std::vector<Socket*> dirty_, flushing_;
    std::deque<Token> streams_;
    std::vector<Socket*> lingering_;  // owned: their handles are gone
    std::vector<Socket*> handshaking_;
    std::unordered_map<Socket*, bool> plain_clients_;  // and whether the gauge counts them
    // The names that are being resolved, and the attempts that wait for each.
    std::map<port::Address, std::vector<std::shared_ptr<Lookup>>> lookups_;
    std::map<std::string, std::shared_ptr<TlsContext>> trusts_;  // by the PEM texts of each
    int handshake_steps_ = 0;                                    // of this turn
};

}  // namespace asterias::runtime
