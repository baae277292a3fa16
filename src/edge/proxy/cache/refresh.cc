#include "edge/proxy/cache/refresh.h"

#include "edge/proxy/limits.def"

namespace asterias::edge_proxy {
namespace {

class Refresh final : public Guest, private Receiver {
public:
    Refresh(ProxyParts& parts, uint64_t id, std::unique_ptr<Reuse> reuse)
        : parts_(parts), id_(id), reuse_(std::move(reuse)), exchange_(parts, *this) {
        ++parts_.refreshes;
    }
    ~Refresh() override { --parts_.refreshes; }

    void start(Exchange::Plan plan) {
        http::Message request;
        if (plan.sender.request) request = *plan.sender.request;
        request.method = "GET";
        plan.sender.request = &request;
        plan.deadline = Instant::max();
        reuse_->rewrite(exchange_.head);
        exchange_.start(std::move(plan));
    }
    void finish() override {
        exchange_.cancel();
        reuse_->stop();
        parts_.dismiss(id_);
    }

private:
    void on_head(const http::Message& response, std::string_view) override {
        reuse_->take_head(response);
    }
    void on_piece(const Bytes& piece) override {
        if (!reuse_->take_piece(piece)) finish();
    }
    void on_end() override {
        reuse_->take_end();
        finish();
    }
    void on_failure(const Refusal&) override {
        exchange_.cancel();
        reuse_->take_failure(true);
        finish();
    }

    ProxyParts& parts_;
    const uint64_t id_;
    const std::unique_ptr<Reuse> reuse_;
    Exchange exchange_;
};

}  // namespace

void start_refresh(ProxyParts& parts, std::unique_ptr<Reuse> reuse, Exchange::Plan plan) {
    if (parts.refreshes >= kRefreshesMax) return;
    const uint64_t id = ++parts.last_guest;
    auto made = std::make_unique<Refresh>(parts, id, std::move(reuse));
    Refresh& refresh = *made;
    parts.guests.emplace(id, std::move(made));
    refresh.start(std::move(plan));
}

}  // namespace asterias::edge_proxy
