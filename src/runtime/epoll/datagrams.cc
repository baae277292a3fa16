// UDP: one call receives a batch of datagrams, and one more sends all their replies.
#include <cerrno>

#include "runtime/epoll/net.h"

namespace asterias::runtime {
namespace {

constexpr size_t kDatagramBatch = 32, kBatchesPerTurn = 4;
constexpr int kReceiveBufferBytes = 1024 * 1024;  // the kernel may give less

class DatagramSocket final : public port::Listener, private Pollable {
public:
    DatagramSocket(EpollShard& shard, Fd fd, size_t reply_bytes, port::DatagramHandler& handler)
        : shard_(shard),
          fd_(std::move(fd)),
          address_(local_address(fd_.get()).to_address()),
          handler_(handler),
          replies_(kDatagramBatch * reply_bytes) {
        for (size_t i = 0; i < kDatagramBatch; ++i) {
            Slot& slot = slots_[i];
            slot.in = {slot.bytes.data(), slot.bytes.size()};
            datagrams_[i].reply = std::span(replies_).subspan(i * reply_bytes, reply_bytes);
            prepare(i);
        }
    }
    ~DatagramSocket() override {
        if (token_) shard_.poller().remove(token_, fd_.get());
        shard_.common().listens->closed(address_, SOCK_DGRAM);
    }

    // A socket on all addresses must reply from the one that was asked, so it needs to know that.
    Result<void> start() {
        const int on = 1;
        if (local_address(fd_.get()).family() == AF_INET6)
            ::setsockopt(fd_.get(), IPPROTO_IPV6, IPV6_RECVPKTINFO, &on, sizeof on);
        else
            ::setsockopt(fd_.get(), IPPROTO_IP, IP_PKTINFO, &on, sizeof on);
        ::setsockopt(fd_.get(), SOL_SOCKET, SO_RCVBUF, &kReceiveBufferBytes, sizeof(int));
        token_ = TRY(shard_.poller().add(fd_.get(), EPOLLIN, *this));
        return {};
    }
    port::Address address() const override { return address_; }

private:
    struct Slot {
        sockaddr_in6 from{};
        alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(in6_pktinfo))> control{};
        iovec in{}, out{};
        std::array<char, port::kDatagramBytesMax> bytes{};
    };

    void prepare(size_t i) {
        msghdr& header = received_[i].msg_hdr;
        header.msg_name = &slots_[i].from;
        header.msg_namelen = sizeof(Slot::from);
        header.msg_iov = &slots_[i].in;
        header.msg_iovlen = 1;
        header.msg_control = slots_[i].control.data();
        header.msg_controllen = sizeof(Slot::control);
    }

    // The routing table chooses the way back, which need not be the way in.
    static void forget_interface(msghdr& header) {
        cmsghdr* info = CMSG_FIRSTHDR(&header);
        if (!info) return;
        const size_t at = info->cmsg_level == IPPROTO_IP ? offsetof(in_pktinfo, ipi_ifindex)
                                                         : offsetof(in6_pktinfo, ipi6_ifindex);
        std::memset(CMSG_DATA(info) + at, 0, sizeof(int));
    }

    // Datagrams that are left make the socket ready again in the next turn.
    void on_ready(uint32_t) override {
        for (size_t batch = 0; batch < kBatchesPerTurn; ++batch) {
            const int count = ::recvmmsg(fd_.get(), received_.data(), kDatagramBatch, 0, nullptr);
            ++shard_.counts().receives;
            if (count <= 0) return;
            answer(static_cast<size_t>(count));
            if (static_cast<size_t>(count) < kDatagramBatch) return;
        }
    }

    void answer(size_t count) {
        for (size_t i = 0; i < count; ++i) {
            datagrams_[i].bytes = {slots_[i].bytes.data(), received_[i].msg_len};
            datagrams_[i].reply_bytes = 0;
            shard_.counts().received_bytes += received_[i].msg_len;
        }
        handler_.on_datagrams(std::span(datagrams_).first(count));
        size_t replies = 0;
        for (size_t i = 0; i < count; ++i) {
            if (datagrams_[i].reply_bytes > 0) {
                slots_[i].out = {datagrams_[i].reply.data(), datagrams_[i].reply_bytes};
                msghdr& header = sent_[replies++].msg_hdr = received_[i].msg_hdr;
                header.msg_iov = &slots_[i].out;
                forget_interface(header);
                shard_.counts().sent_bytes += datagrams_[i].reply_bytes;
            }
            prepare(i);
        }
        // A reply that the kernel refuses is lost, as any datagram may be.
        for (size_t at = 0; at < replies; ++shard_.counts().sends) {
            const int sent =
                ::sendmmsg(fd_.get(), &sent_[at], static_cast<unsigned>(replies - at), 0);
            if (sent < 0 && errno == EAGAIN) return;
            at += static_cast<size_t>(std::max(sent, 1));
        }
    }

    EpollShard& shard_;
    const Fd fd_;
    const port::Address address_;
    port::DatagramHandler& handler_;
    Token token_ = 0;
    std::vector<uint8_t> replies_;
    std::array<Slot, kDatagramBatch> slots_{};
    std::array<port::Datagram, kDatagramBatch> datagrams_{};
    std::array<mmsghdr, kDatagramBatch> received_{}, sent_{};
};

}  // namespace

Result<std::unique_ptr<port::Listener>> EpollNet::serve_datagrams(const port::Address& address,
                                                                  size_t reply_bytes_max,
                                                                  port::DatagramHandler& handler) {
    return with_localhost(address, [&](const SocketAddress& at) -> Listened {
        auto fd = TRY(shard_.common().listens->listen(at, SOCK_DGRAM));
        auto socket =
            std::make_unique<DatagramSocket>(shard_, std::move(fd), reply_bytes_max, handler);
        TRY(socket->start());
        return socket;
    });
}

}  // namespace asterias::runtime
