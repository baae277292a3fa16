#include "edge/zookeeper/backend.h"

#include "edge/shared/gateway.h"
#include "wire/errors/kinds.h"

namespace asterias::edge_zookeeper {
namespace {

// These bound the replies that are on their way, and the time of one evaluation.
constexpr size_t kLaneFlightsMost = 8, kFlightRequestsMost = 128, kFlightBytesMost = 256 * 1024;

}  // namespace

// A connection has one part on its way at a time, so commands need no common order.
void Backend::run(kv::Command command, std::move_only_function<void(const kv::Reply&)> done) {
    gateway_.strategy.execute(
        {std::move(command),
         {},
         gateway_.options.command_timeout,
         execute::StreamId(gateway_.new_client_id())},
        [self = anchor_.weak(), then = std::move(done)](const execute::Outcome& outcome) mutable {
            if (self.get()) then(outcome.reply);
        });
}

void Backend::submit(Submission submission) {
    Lane& lane = submission.writes ? writes_ : reads_;
    lane.waiting.push_back(std::move(submission));
    send_soon();
}

void Backend::send_soon() {
    if (std::exchange(is_due_, true)) return;
    gateway_.shard.post([this, self = anchor_.weak()] {
        if (!self.get()) return;
        is_due_ = false;
        send_waiting(reads_);
        send_waiting(writes_);
    });
}

void Backend::send_waiting(Lane& lane) {
    while (!lane.waiting.empty() && lane.flights < kLaneFlightsMost) {
        Flight flight{lane.call};
        for (size_t requests = 0; !lane.waiting.empty() && requests < kFlightRequestsMost &&
                                  flight.bytes < kFlightBytesMost;
             lane.waiting.pop_front()) {
            Submission& next = lane.waiting.front();
            if (!next.sender.get()) continue;
            requests += next.part.packets.size();
            flight.bytes += next.bytes;
            flight.batch.parts.push_back(std::move(next.part));
            flight.senders.push_back(std::move(next.sender));
        }
        if (!flight.senders.empty()) send(lane, std::move(flight));
    }
}

void Backend::send(Lane& lane, Flight flight) {
    constexpr size_t kPartBytes = 64;
    ++lane.flights;
    kv::Command command = zk::command_of(flight.call, flight.batch,
                                         flight.bytes + kPartBytes * flight.senders.size());
    run(std::move(command),
        [this, &lane, sent = std::move(flight)](const kv::Reply& reply) mutable {
            --lane.flights;
            hand_out(lane, std::move(sent), reply);
            if (!lane.waiting.empty()) send_soon();
        });
}

void Backend::hand_out(Lane& lane, Flight flight, const kv::Reply& reply) {
    auto report = kv::answer_in<zk::Report>(reply);
    if (!report && flight.call == zk::Call::Write &&
        errors::is(reply, errors::DiskFull, errors::OutOfMemory)) {
        flight.call = zk::Call::FrugalWrite;
        for (zk::Part& part : flight.batch.parts)
            part.may_grow = false;
        return send(lane, std::move(flight));
    }
    // The leader may not have reached the last parts, so their senders get to submit first.
    for (size_t i = flight.senders.size(); i-- > 0;) {
        Sender* sender = flight.senders[i].get();
        if (!sender) continue;
        if (report && i < report->parts.size())
            sender->on_served(std::move(report->parts[i]), report->logged);
        else
            sender->on_failed(reply);
    }
}

}  // namespace asterias::edge_zookeeper
