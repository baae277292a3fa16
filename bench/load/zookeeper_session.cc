#include "load/zookeeper_session.h"

#include "proto/zookeeper/packets.h"

namespace asterias::load {
namespace {

namespace zk = zookeeper;

class ZooKeeperSession final : public Session {
public:
    explicit ZooKeeperSession(bool creates) : write_(creates ? zk::Op::Create : zk::Op::SetData) {}

    void greet(std::string& out) override {
        out += packet_of({.timeout_ms = 10'000}, zk::From::Client);
    }

    void ask(const Request& asked, std::string& out) override {
        const zk::Op op = asked.operation == Operation::Get ? zk::Op::GetData : write_;
        const std::string path = zk::child_of("/", asked.key);
        (is_open_ ? out : early_) +=
            zk::packet_of({++xid_, op, Bytes::literal(path), Bytes::literal(asked.value)});
    }

    size_t receive(const Bytes& input, std::string& out, Finished& finished) override {
        for (zk::Reader in(input);;) {
            const size_t taken = in.position();
            zk::Reader packet(in.text());
            if (!in.ok()) return taken;
            if (!std::exchange(is_open_, true)) {
                out += early_;
                continue;
            }
            packet.i32();
            packet.i64();
            if (const int32_t code = packet.i32();
                code != 0 && zk::Code{code} != zk::Code::NodeExists) {
                finished.failed.push_back(finished.done);
                finished.first_failure = "error " + std::to_string(code);
            }
            ++finished.done;
        }
    }

private:
    const zk::Op write_;
    std::string early_;  // requests that wait for the handshake
    int32_t xid_ = 0;
    bool is_open_ = false;
};

}  // namespace

std::unique_ptr<Session> make_zookeeper_session(bool creates) {
    return std::make_unique<ZooKeeperSession>(creates);
}

}  // namespace asterias::load
