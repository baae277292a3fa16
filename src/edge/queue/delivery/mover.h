// edge/queue/delivery/mover.h: the base class of the couriers and the feed pump of a delivery.
// Threading: one shard. A mover is destroyed before its gateway, and its callbacks end with it.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "edge/shared/gateway.h"
#include "edge/shared/retry.h"
#include "facet/queue/api.h"
#include "facet/route/api.h"
#include "facet/route/rules.h"
#include "wire/admin/findings.h"

namespace asterias::edge_delivery {

struct Figures {
    explicit Figures(Registry& registry);

    Counter &acknowledged, &failed, &rejected, &untried, &events, &gaps;
};

using edge::is_error;

inline constexpr uint64_t kFailuresReported = 5;  // consecutive ones

// These take the reply of SERVICE.CALL. The status is 0 if the service has not answered.
int64_t status_of(const kv::Reply& response);
std::optional<Duration> retry_after_of(const kv::Reply& response);
std::string failure_in(const kv::Reply& response);

bool fits_header(std::string_view value);

class Mover {
public:
    struct MoverParts {
        edge::Gateway& gateway;
        Figures& figures;
        std::string name;  // the name of the delivery rule
        route::Delivery rule;
        std::function<void()> on_end;  // never called inside a method of the mover
    };

    explicit Mover(MoverParts parts);
    virtual ~Mover();

    virtual void start() = 0;
    // Starts no new work, and finishes the work in progress.
    virtual void stop();
    bool has_ended() const { return is_stopped_ && commands_ == 0; }
    virtual void add_findings(std::vector<admin::Finding>& all) const;

protected:
    using Then = std::move_only_function<void(const kv::Reply&)>;

    // Runs the commands, as one transaction if there are several. Never calls `then` inline.
    edge::GiveUp ask_all(std::vector<resp::Request> commands, Then then = nullptr);
    edge::GiveUp ask(resp::Request command, Then then = nullptr);
    // Runs a blocking command, of which there may be one at a time. stop() ends its wait.
    void await(resp::Request command, Then then);
    // Calls start() again after a delay that doubles each time, until recover() is called. If the
    // failure persists, `asterias why` reports it.
    void pause(std::string what, std::string next);
    void pause(const kv::Reply& error);
    void recover();
    bool may_go_on() const { return !is_stopped_ && !pause_timer_.running(); }
    bool is_stopped() const { return is_stopped_; }
    bool is_troubled() const { return trouble_.exists(); }
    bool has_service() const;
    admin::Finding no_instance() const;
    api::DeliveryCall call_with(const Bytes& body) const;
    // Begins the span of an attempt, and adds its context to the call.
    edge::Span begin_span(api::DeliveryCall& call, std::string_view parent, std::string_view state,
                          uint64_t attempt) const;
    admin::Finding finding(admin::FindingCode code, const std::string& what,
                           std::string next) const;

    const MoverParts parts_;
    const route::Delivery& rule_ = parts_.rule;

private:
    edge::FailureStreak trouble_;
    std::string trouble_what_, trouble_next_;
    edge::Timer pause_timer_;
    edge::GiveUp give_up_;
    size_t commands_ = 0;  // the number of commands in flight
    bool is_stopped_ = false;
    edge::Anchor<Mover> anchor_{*this};
};

// Defined in topic_courier.cc.
std::unique_ptr<Mover> make_topic_courier(Mover::MoverParts parts);

}  // namespace asterias::edge_delivery
