#include "edge/queue/groups/script_placer.h"

#include "core/store/well_formed.h"
#include "edge/queue/groups/placed.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_queue {
namespace {

constexpr std::string_view kTooManyCopies =
    "ERR nothing was done: the messages of this script have more than 65536 copies "
    "(amqp-transaction-records-max)";

bool is_unplaced(const execute::PlacedCall& call) {
    return !call.words.empty() && call.command.facet == kv::Facet::Queues;
}

kv::Command batch_of(std::span<const execute::PlacedCall> calls) {
    kv::Command batch{.op = kv::Op::Batch};
    for (const execute::PlacedCall& call : calls)
        if (is_unplaced(call)) batch.batch.push_back(call.command);
    return batch;
}

Inquiry inquiry_about(std::span<const execute::PlacedCall> calls) {
    Inquiry inquiry;
    std::ignore = Placed(batch_of(calls), inquiry);
    return inquiry;
}

class ScriptPlacer final : public execute::Placer {
public:
    explicit ScriptPlacer(edge::Gateway& gateway) : gateway_(gateway.anchor.weak()) {}

private:
    using Routes = std::map<Bytes, queue::Route>;  // by question

    size_t groups() const { return gateway_.get() ? gateway_.get()->queue_group_count() : 0; }

    bool knows(std::span<const execute::PlacedCall> calls) const override {
        if (groups() == 0) return true;
        const Inquiry inquiry = inquiry_about(calls);
        return std::ranges::all_of(inquiry.questions(),
                                   [this](const Bytes& one) { return routes_->contains(one); });
    }

    void look_up(std::span<const execute::PlacedCall> calls, Finished done) override {
        if (!gateway_.get()) return done(std::string(execute::kClusterDown));
        Directory& directory = directory_of(*gateway_.get());
        const Inquiry inquiry = inquiry_about(calls);
        const auto take = [known = routes_, questions = inquiry.questions(), done](
                              std::vector<queue::Route> routes, const std::string& error) {
            if (errors::is(error, errors::Unknown)) return done(std::string(execute::kTryAgain));
            if (!error.empty()) return done(error);
            if (routes.size() < questions.size()) return done(std::string(kTooManyCopies));
            for (size_t i = 0; i < questions.size(); ++i)
                (*known)[questions[i]] = std::move(routes[i]);
            done({});
        };
        const auto ask = [&directory, inquiry, take](const std::string&) {
            directory.look_up(inquiry, take);
        };
        if (misses_ == 0) return ask({});
        directory.reconcile(places_, misses_ > 1, ask);
    }

    Result<> place(std::span<execute::PlacedCall> calls) override {
        const kv::Command batch = batch_of(calls);
        if (groups() == 0 || batch.batch.empty()) return {};
        Inquiry inquiry;
        Placed placed(batch, inquiry);
        std::vector<queue::Route> routes;
        for (const Bytes& question : inquiry.questions()) {
            const auto found = routes_->find(question);
            if (found == routes_->end())
                return fail(Errc::Unavailable, std::string(kv::kQueueElsewhere));
            routes.push_back(found->second);
        }
        const kv::Command whole = TRY(placed.place(batch, routes, groups()));
        places_ = placed.places;
        std::span<const kv::Command> pieces = whole.batch;
        for (size_t i = 0; execute::PlacedCall & call : calls) {
            if (!is_unplaced(call)) continue;
            const auto own = pieces.first(placed.pieces_of(i++));
            call.pieces.assign(own.begin(), own.end());
            pieces = pieces.subspan(own.size());
        }
        return {};
    }

    bool forgets_after(const kv::Reply& refusal) override {
        if (refusal.text.view() != kv::kQueueElsewhere) return false;
        routes_->clear();
        ++misses_;
        return true;
    }

    edge::Weak<edge::Gateway> gateway_;
    std::shared_ptr<Routes> routes_ = std::make_shared<Routes>();
    std::vector<queue::QueueLocation> places_;  // of the last pieces
    size_t misses_ = 0;
};

}  // namespace

std::unique_ptr<execute::Placer> make_script_placer(edge::Gateway& gateway) {
    return std::make_unique<ScriptPlacer>(gateway);
}

}  // namespace asterias::edge_queue
