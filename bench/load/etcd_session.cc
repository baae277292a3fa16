#include "load/etcd_session.h"

#include <algorithm>

#include <fmt/format.h>

#include "load/grpc_session.h"

namespace asterias::load {
namespace {

constexpr std::string_view kPut = "/etcdserverpb.KV/Put";
constexpr size_t kAnswerBytesLeast = 5;  // the prefix of a message

// The first two fields of most requests.
std::string message_of(std::string_view first, std::string_view second = {}) {
    std::string message;
    bytes_field(message, 1, first);
    if (!second.empty()) bytes_field(message, 2, second);
    return message;
}

void break_off(Finished& finished) {
    finished.broken = true;
    finished.first_failure = "gRPC error";
}

class KeySession final : public GrpcSession {
public:
    using GrpcSession::GrpcSession;

    void ask(const Request& asked, std::string& out) override {
        const bool puts = asked.operation == Operation::Set;
        // A RangeResponse without the key is a header of less than 40 bytes.
        least_bytes_ = puts ? kAnswerBytesLeast : std::max<size_t>(40, asked.value.size());
        call(puts ? kPut : "/etcdserverpb.KV/Range", message_of(asked.key, puts ? asked.value : ""),
             out);
    }

private:
    void on_end(uint32_t, size_t bytes, std::string&, Finished& finished) override {
        const uint32_t number = finished.done++;
        if (bytes >= least_bytes_) return;
        finished.failed.push_back(number);
        if (finished.first_failure.empty())
            finished.first_failure = bytes ? "the key is not there" : "gRPC error";
    }

    size_t least_bytes_ = 0;  // of a good answer
};

// Each response of the watch is one frame. The first says that the watch was created.
class WatchSession final : public GrpcSession {
public:
    using GrpcSession::GrpcSession;

    void ask(const Request& asked, std::string& out) override {
        put_ = message_of(asked.key, asked.value);
        if (watch_)
            call(kPut, put_, out);
        else
            watch_ =
                call("/etcdserverpb.Watch/Watch", message_of(message_of(asked.key)), out, true);
    }

private:
    void on_data(uint32_t stream, std::string& out, Finished& finished) override {
        if (stream != watch_) return;
        if (std::exchange(is_created_, true))
            ++finished.done;
        else
            call(kPut, put_, out);
    }
    void on_end(uint32_t stream, size_t bytes, std::string&, Finished& finished) override {
        if (stream == watch_ || bytes < kAnswerBytesLeast) break_off(finished);
    }

    std::string put_;
    uint32_t watch_ = 0;
    bool is_created_ = false;
};

class LockSession final : public GrpcSession {
public:
    LockSession(std::string authority, uint64_t lease)
        : GrpcSession(std::move(authority)), lease_(lease) {}

    void ask(const Request& asked, std::string& out) override {
        constexpr uint64_t kLeaseSeconds = 3600;
        name_ = asked.key;
        if (state_ != State::New) return lock(out);
        std::string grant;
        number_field(grant, 1, kLeaseSeconds);
        number_field(grant, 2, lease_);
        call("/etcdserverpb.Lease/LeaseGrant", grant, out);
    }

private:
    enum class State : uint8_t { New, Locking, Unlocking };

    void lock(std::string& out) {
        std::string message = message_of(name_);
        number_field(message, 2, lease_);
        call("/v3lockpb.Lock/Lock", message, out);
        state_ = State::Locking;
    }
    void on_end(uint32_t, size_t bytes, std::string& out, Finished& finished) override {
        if (bytes < kAnswerBytesLeast) return break_off(finished);
        if (state_ == State::New) return lock(out);
        if (std::exchange(state_, State::Unlocking) == State::Unlocking)
            ++finished.done;
        else
            call("/v3lockpb.Lock/Unlock", message_of(fmt::format("{}/{:x}", name_, lease_)), out);
    }

    const uint64_t lease_;
    std::string name_;
    State state_ = State::New;
};

}  // namespace

std::unique_ptr<Session> make_etcd_session(std::string authority) {
    return std::make_unique<KeySession>(std::move(authority));
}

std::unique_ptr<Session> make_etcd_watch_session(std::string authority) {
    return std::make_unique<WatchSession>(std::move(authority));
}

std::unique_ptr<Session> make_etcd_lock_session(std::string authority, uint64_t lease) {
    return std::make_unique<LockSession>(std::move(authority), lease);
}

}  // namespace asterias::load
