#include "edge/etcd/large_response.h"

#include "edge/shared/gateway.h"

namespace asterias::edge_etcd {
namespace {

constexpr Duration kPagePause = microseconds(200), kPageAgain = milliseconds(20);
constexpr Duration kLatePageTime = seconds(60);  // for which a busy leader is asked for one page

}  // namespace

LargeResponse::LargeResponse(EtcdCall& call, etcd::Completion completion, bool has_written)
    : call_(call),
      completion_(std::move(completion)),
      has_written_(has_written),
      memory_(call.parts().buffers),
      last_progress_(call.parts().gateway.now()),
      timer_(call.parts().gateway.shard) {}

void LargeResponse::gather_after(Duration pause) {
    timer_.start(pause, [this] { gather(); });
}

void LargeResponse::gather() {
    if (call_.is_finished()) return;
    memory_.set(completion_->bytes());
    if (memory_.bytes() > kMessageSentBytesMax)
        return call_.fail(
            {Code::ResourceExhausted, std::string("asterias: the response would exceed 2 GiB "
                                                  "(etcd-message-bytes-max); ") +
                                          (has_written_ ? "the request has taken effect"
                                                        : "set a limit, or name a smaller range")});
    if (completion_->is_complete()) {
        pieces_ = completion_->finish(call_.parts().backend.header(completion_->revision()));
        completion_.reset();
        memory_.set(etcd::bytes_in(pieces_));
        last_progress_ = call_.parts().gateway.now();
        call_.begin_pieces(memory_.bytes());
        return on_room();
    }
    if (!memory_.may_grow()) {
        last_progress_ = call_.parts().gateway.now();
        return gather_after(kPageAgain);
    }
    auto read = completion_->advance();
    if (!read) return gather_after(kPagePause);
    call_.parts().backend.step(std::move(*read),
                               [this, call = call_.weak()](const Answered<etcd::Stepped>& reply) {
                                   if (call.get()) take(reply);
                               });
}

// A page is read at a fixed moment, so it can be read again after a change of the leader.
void LargeResponse::take(const Answered<etcd::Stepped>& read) {
    const Instant now = call_.parts().gateway.now();
    if (!read) {
        const Status& status = read.error();
        const bool may_pass =
            status == etcd::kLeaderChanged.status() || status == etcd::kTooManyRequests.status();
        const Duration waited = now - last_progress_;
        if ((may_pass && waited < kRequestTimeout) || (is_late(status) && waited < kLatePageTime))
            return gather_after(kPageAgain);
        return give_up(status);
    }
    last_progress_ = now;
    if (const auto taken = completion_->take(*read); !taken)
        return give_up({Code::Internal, taken.error().context});
    gather();
}

// Only kTimedOut allows that a write has taken effect. A client that has named no revision does not
// expect kCompacted, and repeats a read after Unavailable.
void LargeResponse::give_up(const Status& status) {
    if (has_written_) return call_.fail(etcd::kTimedOut.status());
    if (status != etcd::kCompacted.status()) return call_.fail(status);
    call_.fail({Code::Unavailable, "asterias: a compaction has overtaken the read; try again"});
}

void LargeResponse::on_room() {
    if (completion_ || call_.is_finished()) return;
    for (; !pieces_.empty(); pieces_.pop_front()) {
        if (call_.is_full()) return;
        last_progress_ = call_.parts().gateway.now();
        memory_.set(memory_.bytes() - pieces_.front().size());
        call_.send_piece(std::move(pieces_.front()));
    }
    call_.done();
}

// While unread output is above its own limit, the connections that hold it are closed instead.
void LargeResponse::tick(Instant now) {
    const Buffers& buffers = call_.parts().buffers;
    if (buffers.unread_bytes > kBuffersBytesMax) last_progress_ = now;
    if (!completion_ && buffers.is_used_up() && now - last_progress_ > kRequestTimeout)
        call_.fail({Code::Unavailable,
                    "asterias: the client did not read its response (etcd-buffers-bytes-max)"});
}

}  // namespace asterias::edge_etcd
