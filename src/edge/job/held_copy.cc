#include "edge/job/held_copy.h"

#include "core/store/lease.h"
#include "facet/names/api.h"
#include "facet/names/claims.h"
#include "facet/names/requests.h"

namespace asterias::edge_job {
namespace {

constexpr size_t kHeldBytesMost = size_t{256} * 1024, kHeldPiecesMost = 256;
constexpr Duration kServiceTime = seconds(2);
const execute::StreamId kServiceStream(UINT64_MAX - 801);  // those of clients count from 1

port::Launch launch_of(const edge::Context& gateway, const Options& options,
                       const job::Order& order, job::Spec spec) {
    const std::string copy = std::to_string(order.copy);
    port::Launch launch{.command = std::move(spec.command),
                        .paths = std::move(spec.demand.paths),
                        .memory_bytes = spec.demand.memory_bytes,
                        .processes = spec.processes,
                        .has_network = spec.has_network,
                        .ports = spec.ports,
                        .disk_bytes = spec.disk_bytes,
                        .erases = spec.demand.erases};
    launch.environment = {
        {"JOB_NAME", order.name},
        {"JOB_COPY", copy},
        {"JOB_NODE", std::to_string(gateway.about.node)},
        {"JOB_HOST", options.host},
        {"JOB_REDIS", port::Address{options.host, gateway.redis_address.port}.describe()}};
    if (order.tick_ms != 0)
        launch.environment.emplace_back("JOB_TICK", std::to_string(order.tick_ms / 1000));
    for (auto* variables : {&spec.environment, &spec.secrets})
        for (auto& [name, value] : *variables)
            launch.environment.emplace_back(std::move(name), std::move(value));
    for (auto& [name, content] : spec.inputs)
        launch.inputs.emplace_back(std::move(name), std::move(content));
    if (spec.has_directory) launch.directory = order.name + "." + (order.tick_ms != 0 ? "1" : copy);
    if (launch.erases) launch.directory = order.name;
    std::ranges::replace(launch.directory, '/', '+');
    return launch;
}

// No two starts share an ID, so a late removal cannot hit the copy that has followed.
std::string instance_id(uint64_t copy, uint64_t ticket) {
    return "copy" + std::to_string(copy) + "-" + std::to_string(ticket);
}

}  // namespace

HeldCopy::HeldCopy(edge::Context& gateway, const Options& options, const job::Order& order,
                   Instant deadline, std::function<void(CopyEvent)> tell)
    : gateway_(gateway),
      options_(options),
      ticket_(order.ticket),
      number_(order.copy),
      name_(order.name),
      tell_(std::move(tell)) {
    job::Spec spec = members::decode<job::Spec>(order.spec).value();
    grace_ = milliseconds(spec.grace_ms);
    for (const job::Variable& secret : spec.secrets) {
        if (secret.value != job::kLeftOutSecret) continue;
        phase_ = job::Phase::Ended;
        ending_.reason = "the restored backup lacked its secrets; kill the job, and start it again";
        return;
    }
    port::Launch launch = launch_of(gateway, options, order, std::move(spec));
    launch.deadline = deadline;
    if (auto child = options.launcher->launch(std::move(launch), *this)) {
        child_ = std::move(*child);
    } else {
        phase_ = job::Phase::Ended;
        ending_.reason = "its node could not start it: " + child.error().context;
    }
}

job::Report HeldCopy::report(size_t bytes) {
    job::Report report{ticket_, phase_, ports_, taken_};
    reported_ = taken_;
    for (const Output& piece : output_) {
        if (reported_ - taken_ >= (is_refused_ ? 1 : bytes)) break;
        report.output.push_back({piece.is_error, Bytes::copy(piece.bytes)});
        reported_ += piece.bytes.size();
    }
    if (!has_ended()) return report;
    if (reported_ < written_) report.phase = job::Phase::Running;
    report.exit_code = ending_.exit_code;
    report.reason = ending_.reason;
    return report;
}

void HeldCopy::obey(const job::Order& order, Instant deadline) {
    while (!output_.empty() && taken_ < order.output_bytes) {
        std::string& bytes = output_.front().bytes;
        const size_t count = std::min(bytes.size(), order.output_bytes - taken_);
        taken_ += count;
        if (bytes.erase(0, count).empty()) output_.pop_front();
    }
    is_refused_ = taken_ < reported_;
    if (has_ended()) return;
    child_->set_deadline(deadline);
    child_->pause(written_ - taken_ >= kHeldBytesMost || output_.size() >= kHeldPiecesMost);
    if (order.stop <= stop_) return;
    stop_ = order.stop;
    stop(stop_ == job::Stop::AtOnce ? Duration() : grace_);
}

void HeldCopy::stop(Duration grace_most, std::string reason) {
    end_service();
    if (has_ended()) return;
    if (stop_ == job::Stop::No) stop_reason_ = std::move(reason);
    stop_ = std::max(stop_, job::Stop::Gracefully);
    child_->stop(std::min(grace_, grace_most));
}

void HeldCopy::send_to_names(kv::Command command) {
    gateway_.strategy.execute({std::move(command), {}, kServiceTime, kServiceStream},
                              [](const execute::Outcome&) {});
}

void HeldCopy::renew_service() {
    if (phase_ != job::Phase::Listening || stop_ != job::Stop::No || ports_.empty()) return;
    // A full disk refuses the registration, but not the renewal of its lease.
    if (std::exchange(is_registered_, true))
        send_to_names(
            kv::lease_command(kv::Facet::Names, kv::LeaseStep::Renew,
                              Bytes::copy(names::timer_of(name_, instance_id(number_, ticket_)))));
    const api::ServiceRegister instance{
        .service = name_,
        .id = instance_id(number_, ticket_),
        .address = options_.host,
        .port = ports_[0],
        .ttl = options_.lease,
        .attribute = {{"copy", number_}, {"node", gateway_.about.node}}};
    kv::Command registration = names::command_of(names::Call::Register, resp::values_of(instance));
    registration.number2 = names::kOwnsId;
    send_to_names(std::move(registration));
}

// If this is lost, the instance ends with its lease.
void HeldCopy::end_service() {
    if (!std::exchange(is_registered_, false)) return;
    const api::ServiceDeregister instance{name_, instance_id(number_, ticket_)};
    send_to_names(names::command_of(names::Call::Deregister, resp::values_of(instance)));
}

void HeldCopy::on_started(std::vector<uint16_t> ports) {
    ports_.assign(ports.begin(), ports.end());
    phase_ = job::Phase::Running;
    tell_(CopyEvent::Phase);
}

void HeldCopy::on_listening() {
    phase_ = job::Phase::Listening;
    renew_service();
    tell_(CopyEvent::Phase);
}

void HeldCopy::on_output(bool is_error, const Bytes& bytes) {
    if (bytes.empty()) return;
    if (output_.empty() || output_.back().is_error != is_error ||
        output_.back().bytes.size() + bytes.size() > job::kPieceBytesMost)
        output_.push_back({is_error, {}});
    output_.back().bytes += bytes.view();
    written_ += bytes.size();
    child_->pause(written_ - taken_ >= kHeldBytesMost || output_.size() >= kHeldPiecesMost);
    tell_(CopyEvent::Output);
}

// A program that its node has stopped may exit with 0, and yet has not done its work.
void HeldCopy::on_ended(port::Ending ending) {
    ending_ = stop_reason_.empty() ? std::move(ending) : port::Ending{.reason = stop_reason_};
    phase_ = job::Phase::Ended;
    end_service();
    tell_(CopyEvent::Phase);
}

}  // namespace asterias::edge_job
