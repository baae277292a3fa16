#include "app/faults/network.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "port/sync.h"

namespace asterias::faults {

// A connection with a line for each direction. It outlives its Plug until the bytes that are under
// way have arrived. Only its own timer destroys it, so it survives every call of a handler.
class FaultyNet::Cable final : port::ConnectionHandler {
public:
    Cable(FaultyNet& net, uint64_t id, std::string to, std::unique_ptr<port::Connection> inner)
        : net_(net),
          id_(id),
          to_(std::move(to)),
          inner_(std::move(inner)),
          out_(net.wires_.to(to_).out),
          in_(net.wires_.to(to_).in) {
        inner_->pause_reading(true);
        inner_->start(*this);
        obey();
    }
    ~Cable() override { net_.shard_.timers().cancel(timer_); }

    void obey() {
        link_ = net_.plan_.link_to(to_);
        is_pulled_ |= link_.is_cut;
        wake();
    }

    void start(port::ConnectionHandler& handler) {
        handler_ = &handler;
        pause_reading(is_paused_);
    }
    Chain& out() {
        if (is_clear() && out_.empty()) return inner_->out();
        wake();
        return out_.waiting();
    }
    size_t unsent() const { return out_.waiting_bytes() + inner_->unsent(); }
    void pause_reading(bool is_paused) {
        if (std::exchange(is_paused_, is_paused) && !is_paused) is_shown_ = false;
        regulate();
        wake();
    }
    void drain_to(size_t bytes) {
        drain_mark_ = bytes;
        wake();
    }
    void end_output() {
        ends_output_ = true;
        wake();
    }
    void close_after_flush() {
        handler_ = nullptr;
        flushes_ = true;
        wake();
    }
    void release() {
        handler_ = nullptr;
        is_released_ = true;
        if (!flushes_) out_.waiting().clear();
        wake();
    }
    const port::PeerIdentity& peer() const { return inner_->peer(); }

private:
    // The end of the stream if `why` is empty, or else the end of the connection.
    struct End {
        Instant sent;
        std::optional<Error> why;
    };

    port::Consumed on_data(const Bytes& available) override {
        if (is_pulled_ || !handler_) return {available.size(), 0};
        if (is_clear() && in_.empty() && arrived_.empty()) {
            wanted_ = 0;
            return handler_->on_data(available);
        }
        in_.waiting().append(available.view());
        in_.send(now(), link_);
        regulate();
        wake();
        return {available.size(), 0};
    }
    void on_end_of_stream() override {
        ends_.push_back({now(), std::nullopt});
        wake();
    }
    void on_closed(const Error& why) override {
        ends_.push_back({now(), why});
        wake();
    }
    void on_drained() override {
        is_drained_ |= out_.empty() && is_clear();
        wake();
    }

    Instant now() const { return net_.shard_.clock().now(); }
    bool is_clear() const {
        return !is_pulled_ && link_.round_trip == Duration::zero() && link_.bytes_per_second == 0;
    }
    bool is_reading() const { return handler_ && !is_paused_; }
    void regulate() {
        inner_->pause_reading(!is_reading() || in_.waiting_bytes() > port::kLowOutputMark);
    }

    void wake() { wake_at(now()); }
    void wake_at(std::optional<Instant> at) {
        if (!at || (timer_ && wakes_at_ <= *at)) return;
        net_.shard_.timers().cancel(timer_);
        wakes_at_ = std::max(*at, now());
        timer_ = net_.shard_.timers().after(wakes_at_ - now(), [this] { advance(); });
    }

    void advance() {
        timer_ = {};
        if (is_pulled_) {
            drop();
        } else {
            send();
            receive();
        }
        if (is_released_ && out_.empty()) net_.cables_.erase(uint64_t{id_});
    }

    void drop() {
        out_.clear();
        in_.clear();
        if (!link_.is_cut && handler_)
            std::exchange(handler_, nullptr)->on_closed({Errc::Closed, "the link was cut"});
    }

    void send() {
        is_above_high_ |= !out_.empty() && unsent() > port::kHighOutputMark;
        out_.send(now(), link_);
        while (const auto piece = out_.take(now(), link_))
            inner_->out().append(*piece);
        wake_at(out_.next_departure());
        wake_at(out_.next_arrival(link_));
        if (out_.empty() && std::exchange(ends_output_, false)) inner_->end_output();
        // Without the flush, the socket would lose the pieces that have just arrived.
        if (out_.empty() && (flushes_ || is_released_)) inner_->close_after_flush();
        if (handler_) report_drained();
    }

    void report_drained() {
        if (is_above_high_ && unsent() < port::kLowOutputMark) {
            is_above_high_ = false;
            is_drained_ = true;
        }
        if (drain_mark_ && unsent() <= *drain_mark_) {
            drain_mark_.reset();
            is_drained_ = true;
        }
        if ((is_above_high_ || drain_mark_) && inner_->unsent() > 0)
            inner_->drain_to(inner_->unsent() / 2);
        if (std::exchange(is_drained_, false)) handler_->on_drained();
    }

    void receive() {
        if (!is_reading()) return report_end();
        in_.send(now(), link_);
        while (const auto piece = in_.take(now(), link_)) {
            arrived_.append(*piece);
            is_shown_ = false;
        }
        wake_at(in_.next_departure());
        wake_at(in_.next_arrival(link_));
        regulate();
        while (is_reading() && !is_shown_ && arrived_.size() >= std::max<size_t>(wanted_, 1))
            show();
        report_end();
    }

    void show() {
        const Bytes available = arrived_.flatten();
        const port::Consumed consumed = handler_->on_data(available);
        arrived_.consume(consumed.bytes);
        wanted_ = consumed.wanted;
        is_shown_ = consumed.bytes == 0 || wanted_ == 0;
    }

    // As with a socket, a paused handler learns that the connection is gone, but gets no end of
    // the stream.
    void report_end() {
        if (!handler_ || ends_.empty()) return;
        if (is_paused_ ? !ends_.back().why : !in_.empty()) return;
        const End end = is_paused_ ? ends_.back() : ends_.front();
        const Instant arrival = end.sent + link_.round_trip / 2;
        if (now() < arrival) return wake_at(arrival);
        if (end.why) return std::exchange(handler_, nullptr)->on_closed(*end.why);
        ends_.erase(ends_.begin());
        wake();
        handler_->on_end_of_stream();
    }

    FaultyNet& net_;
    const uint64_t id_;
    const std::string to_;
    const std::unique_ptr<port::Connection> inner_;
    port::ConnectionHandler* handler_ = nullptr;
    LinkPlan link_;
    bool is_pulled_ = false, is_released_ = false;
    port::TimerId timer_;
    Instant wakes_at_;

    Line out_;
    std::optional<size_t> drain_mark_;
    bool is_above_high_ = false, is_drained_ = false, ends_output_ = false, flushes_ = false;

    Line in_;
    Chain arrived_;  // not consumed yet
    size_t wanted_ = 0;
    bool is_paused_ = false, is_shown_ = false;
    std::vector<End> ends_;
};

// What the owner of a connection holds.
class FaultyNet::Plug final : public port::Connection {
public:
    explicit Plug(Cable& cable) : cable_(cable) {}
    ~Plug() override { cable_.release(); }

    void start(port::ConnectionHandler& handler) override { cable_.start(handler); }
    Chain& out() override { return cable_.out(); }
    size_t unsent() const override { return cable_.unsent(); }
    void pause_reading(bool paused) override { cable_.pause_reading(paused); }
    void drain_to(size_t bytes) override { cable_.drain_to(bytes); }
    void end_output() override { cable_.end_output(); }
    void close_after_flush() override { cable_.close_after_flush(); }
    const port::PeerIdentity& peer() const override { return cable_.peer(); }

private:
    Cable& cable_;
};

Wires::Pair& Wires::to(const std::string& address) {
    const std::scoped_lock lock(mutex_);
    return pairs_[address];
}

FaultyNet::FaultyNet(port::Shard& shard, const Plan& plan, Wires& wires)
    : shard_(shard), plan_(plan), wires_(wires) {}

FaultyNet::~FaultyNet() = default;

void FaultyNet::obey() {
    for (const auto& [id, cable] : cables_)
        cable->obey();
}

port::Task<Result<std::unique_ptr<port::Connection>>> FaultyNet::connect(port::Address address,
                                                                         std::string expected,
                                                                         Duration timeout) {
    const std::string to = address.describe();
    const LinkPlan link = plan_.link_to(to);
    if (link.is_cut)
        co_return fail(Errc::Unavailable, "the link is cut for a test (cut-links-file)");
    co_await port::sleep(shard_, std::min(link.round_trip, timeout));
    if (link.round_trip >= timeout)
        co_return fail(Errc::Timeout, "the link is delayed for a test (cut-links-file)");
    auto made = co_await shard_.net().connect(address, expected, timeout - link.round_trip);
    if (!made) co_return made;
    const uint64_t id = next_cable_++;
    cables_[id] = std::make_unique<Cable>(*this, id, to, std::move(*made));
    co_return std::make_unique<Plug>(*cables_[id]);
}

}  // namespace asterias::faults
