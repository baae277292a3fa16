#include "app/server/cut_links.h"

#include <fstream>
#include <iterator>
#include <map>
#include <set>

#include "port/net.h"

namespace asterias::app {
namespace {

constexpr Duration kPoll = milliseconds(50);

class Cable;
using Cables = std::map<uint64_t, Cable*>;

class Cable final : public port::Connection, port::ConnectionHandler {
public:
    Cable(std::unique_ptr<port::Connection> inner, std::string to, Cables& all, uint64_t id)
        : inner_(std::move(inner)), to_(std::move(to)), all_(all), id_(id) {
        all_[id_] = this;
    }
    ~Cable() override { all_.erase(id_); }

    // The handler may destroy this.
    void obey(const std::set<std::string>& cut) {
        if (cut.contains(to_))
            pulled_ = true;
        else if (pulled_ && handler_)
            std::exchange(handler_, nullptr)->on_closed({Errc::Closed, "the link was cut"});
    }

    void start(port::ConnectionHandler& handler) override {
        handler_ = &handler;
        inner_->start(*this);
    }
    Chain& out() override {
        if (!pulled_) return inner_->out();
        dropped_.clear();
        return dropped_;
    }
    size_t unsent() const override { return inner_->unsent(); }
    void pause_reading(bool paused) override { inner_->pause_reading(paused); }
    void drain_to(size_t bytes) override { inner_->drain_to(bytes); }
    void end_output() override { inner_->end_output(); }
    void close_after_flush() override {
        handler_ = nullptr;
        inner_->close_after_flush();
    }
    const port::PeerIdentity& peer() const override { return inner_->peer(); }

private:
    port::Consumed on_data(const Bytes& available) override {
        return pulled_ ? port::Consumed{available.size(), 0} : handler_->on_data(available);
    }
    void on_end_of_stream() override {
        if (!pulled_) handler_->on_end_of_stream();
    }
    void on_closed(const Error& why) override {
        if (!pulled_) std::exchange(handler_, nullptr)->on_closed(why);
    }
    void on_drained() override {
        if (!pulled_) handler_->on_drained();
    }

    const std::unique_ptr<port::Connection> inner_;
    const std::string to_;
    Cables& all_;
    const uint64_t id_;
    port::ConnectionHandler* handler_ = nullptr;
    Chain dropped_;
    bool pulled_ = false;
};

class CuttingShard final : public port::Shard, port::Net {
public:
    CuttingShard(port::Shard& inner, std::string file) : inner_(inner), file_(std::move(file)) {}

    ShardId id() const override { return inner_.id(); }
    port::Clock& clock() override { return inner_.clock(); }
    port::Timers& timers() override { return inner_.timers(); }
    port::Entropy& entropy() override { return inner_.entropy(); }
    port::Net& net() override { return *this; }
    port::Disk& disk() override { return inner_.disk(); }
    void post(port::Callback fn) override { inner_.post(std::move(fn)); }
    void submit(ShardId to, port::Callback fn) override { inner_.submit(to, std::move(fn)); }
    size_t shard_count() const override { return inner_.shard_count(); }
    void compute(port::Callback work, port::Callback done) override {
        inner_.compute(std::move(work), std::move(done));
    }
    void add_turn_hook(port::TurnPhase phase, port::TurnHook& hook) override {
        inner_.add_turn_hook(phase, hook);
    }
    void remove_turn_hook(port::TurnHook& hook) override { inner_.remove_turn_hook(hook); }
    void fatal(const char* why) override { inner_.fatal(why); }

private:
    Result<std::unique_ptr<port::Listener>> listen(const port::Address& address,
                                                   port::AcceptHandler accept) override {
        return inner_.net().listen(address, std::move(accept));
    }

    port::Task<Result<std::unique_ptr<port::Connection>>> connect(port::Address address,
                                                                  std::string expected,
                                                                  Duration timeout) override {
        if (!std::exchange(polling_, true)) poll();
        const std::string to = address.describe();
        if (cut_.contains(to))
            co_return fail(Errc::Unavailable, "the link is cut for a test (cut-links-file)");
        auto made = co_await inner_.net().connect(address, expected, timeout);
        if (!made) co_return made;
        co_return std::make_unique<Cable>(std::move(*made), to, cables_, next_cable_++);
    }

    port::Task<Result<std::vector<port::Address>>> look_up(port::Address address,
                                                           Duration timeout) override {
        return inner_.net().look_up(std::move(address), timeout);
    }

    port::Task<Result<std::unique_ptr<port::Connection>>> connect_plain(port::Address address,
                                                                        Duration timeout) override {
        return inner_.net().connect_plain(std::move(address), timeout);
    }

    port::Task<Result<std::unique_ptr<port::Connection>>> connect_tls(port::Address address,
                                                                      port::ServerTrust trust,
                                                                      Duration timeout) override {
        return inner_.net().connect_tls(std::move(address), std::move(trust), timeout);
    }

    Result<std::unique_ptr<port::Listener>> serve_datagrams(
        const port::Address& address, size_t reply_bytes_max,
        port::DatagramHandler& handler) override {
        return inner_.net().serve_datagrams(address, reply_bytes_max, handler);
    }

    void poll() {
        std::ifstream in(file_);
        cut_ = std::set<std::string>(std::istream_iterator<std::string>(in), {});
        for (const auto& [number, cable] : Cables(cables_))
            if (cables_.contains(number)) cable->obey(cut_);
        timers().after(kPoll, [this] { poll(); });
    }

    port::Shard& inner_;
    const std::string file_;
    std::set<std::string> cut_;
    Cables cables_;
    uint64_t next_cable_ = 0;
    bool polling_ = false;
};

}  // namespace

std::unique_ptr<port::Shard> with_cut_links(port::Shard& inner, std::string file) {
    return std::make_unique<CuttingShard>(inner, std::move(file));
}

}  // namespace asterias::app
