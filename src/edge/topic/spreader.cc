// The worker that passes changed defaults on to the existing topics, while this node leads @topics.
// The list refuses a change of a topic that has inherited older defaults. So one pass over the list
// reaches all topics, and Defaults::is_spreading lets the next leader repeat an unfinished pass.
#include "edge/shared/worker.h"
#include "edge/topic/topics.h"

namespace asterias::edge_spreader {
namespace {

constexpr Duration kRetryPause = seconds(1);

class Spreader final : public edge::NotifiedWorker {
public:
    explicit Spreader(edge::Gateway& gateway)
        : NotifiedWorker(gateway, kv::Facet::Topics, topic::kListNotification),
          timer_(gateway.shard) {}

private:
    edge::Topics& topics() { return edge::topics_of(gateway_); }

    // Returns a callback that passes a success to `next`, and ends the pass on an error.
    template <typename Next>
    auto then(Next next) {
        return [self = anchor_.weak(), next](const auto& result) {
            if (!self.get()) return;
            result&& self.get()->has_keyspace() ? next(result) : self.get()->end_pass(false);
        };
    }

    void on_notification() override {
        is_due_ = true;
        if (!is_passing_) timer_.start(Duration(), [this] { begin_pass(); });
    }

    void begin_pass() {
        if (!has_keyspace() || !topics().is_upgraded()) return;
        is_due_ = false;
        is_passing_ = true;
        topics().read_defaults(then([this](const auto&) {
            if (!topics().defaults().is_spreading) return end_pass(true);
            if (!leads()) return end_pass(false);  // this node may have to take over
            version_ = topics().defaults().version;
            topics().list(then([this](const auto& all) { update(*all); }));
        }));
    }

    // Every change of a topic renews what the topic has inherited, so the edits are empty.
    void update(const std::vector<edge::TopicPtr>& all) {
        std::vector<edge::Topics::Order> orders;
        for (const edge::TopicPtr& one : all)
            if (one->inherited != topics().defaults().inherited_by(one.get()))
                orders.push_back(
                    edge::Topics::alteration(one->name, [](topic::Topic&) { return Result<>(); }));
        topics().change(std::move(orders), edge::Topics::Mode::Change,
                        then([this](const auto& outcomes) { conclude(*outcomes); }));
    }

    // A topic that is deleted, or has lost its partitions, needs no defaults.
    void conclude(const edge::Topics::Outcomes& outcomes) {
        for (const Result<edge::TopicPtr>& one : outcomes)
            if (!one && one.error().code != Errc::NotFound) return end_pass(false);
        const auto edit = [version = version_](topic::Defaults& defaults) {
            if (defaults.version == version) defaults.is_spreading = false;
            return Result<>();
        };
        topics().alter_defaults(edit, edge::Topics::Mode::Change,
                                then([this](const auto&) { end_pass(true); }));
    }

    void end_pass(bool has_succeeded) {
        is_passing_ = false;
        if (is_due_ || !has_succeeded)
            timer_.start(has_succeeded ? Duration() : kRetryPause, [this] { begin_pass(); });
    }

    bool is_due_ = false, is_passing_ = false;
    uint64_t version_ = 0;  // of the defaults when the pass began
    edge::Timer timer_;
    edge::Anchor<Spreader> anchor_{*this};
};

}  // namespace

std::unique_ptr<edge::Worker> make_spreader(edge::Gateway& gateway) {
    return std::make_unique<Spreader>(gateway);
}

}  // namespace asterias::edge_spreader
