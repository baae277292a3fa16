#include "edge/amqp/publishing.h"

#include "base/ascii.h"
#include "edge/amqp/limits.def"

namespace asterias::edge_amqp {
namespace {

using amqp::Property;

Checked<uint64_t> expiration_of(std::string_view text) {
    if (const auto ms = to_number(text); ms && *ms <= queue::kTimeMsMax) return *ms;
    return fault(Code::PreconditionFailed, "invalid expiration '" + std::string(text) +
                                               "': it takes whole milliseconds, up to 3650 days");
}

// Reads extra routing keys from the headers CC and BCC. Returns true if BCC was removed.
Checked<bool> read_further_keys(amqp::Properties& properties, Step& step) {
    const std::optional<Bytes>& table = properties[Property::Headers];
    if (!table || !table->view().contains("CC")) return false;
    amqp::Table headers = properties.headers();
    for (const std::string_view name : {"CC", "BCC"}) {
        const amqp::Field* field = amqp::find_field(headers, name);
        if (field && field->type != 'A')
            return fault(Code::PreconditionFailed,
                         "the headers CC and BCC are arrays of routing keys");
        if (field && name == "CC") step.flags |= queue::flag::kHasCopies;
        std::ranges::move(queue::keys_in(headers, name), std::back_inserter(step.keys));
    }
    if (step.keys.size() > kFurtherKeysMax)
        return fault(Code::PreconditionFailed,
                     "CC and BCC have at most 1000 keys (amqp-routing-keys-max)");
    if (std::erase_if(headers, [](const auto& field) { return field.name.view() == "BCC"; }) == 0)
        return false;
    properties[Property::Headers] = amqp::write_table(headers);
    return true;
}

}  // namespace

Checked<> Publishing::begin(amqp::Reader& in) {
    in.u16();  // reserved
    const Bytes exchange = in.short_text(), key = in.short_text();
    const uint8_t bits = in.u8();
    if (!in.ok()) return malformed();
    if (bits & 2)
        return fault(Code::NotImplemented, "immediate=true is not supported; use a TTL of 0");
    step_ = Step{.verb = Verb::Publish,
                 .flags = bits & 1 ? queue::flag::kMandatory : uint16_t{0},
                 .name = line_.full_name(exchange),
                 .key = Bytes::copy(key.view())};
    return {};
}

Checked<> Publishing::read_properties(amqp::Properties properties, const Bytes& reply_queue) {
    if (const auto& expiration = properties[Property::Expiration])
        step_->ttl_ms = TRY(expiration_of(expiration->view()));
    if (const auto& priority = properties[Property::Priority]) step_->priority = (*priority)[0];
    if (const auto& id = properties[Property::UserId]; id && id->view() != line_.terms().login)
        return fault(Code::PreconditionFailed, "user_id property set to '" + id->str() +
                                                   "' but authenticated user was '" +
                                                   line_.terms().login + "'");
    bool has_changed = TRY(read_further_keys(properties, *step_));
    if (auto& reply_to = properties[Property::ReplyTo];
        reply_to && reply_to->view() == queue::kReplyQueue) {
        if (reply_queue.empty())
            return fault(Code::PreconditionFailed, "fast reply consumer does not exist");
        reply_to = reply_queue;
        step_->flags |= queue::flag::kAwaitsReply;
        has_changed = true;
    }
    if (has_changed) step_->content.properties = properties.write();
    return {};
}

Checked<> Publishing::take_header(const Bytes& payload, const Bytes& reply_queue) {
    amqp::Reader in(payload);
    const uint16_t of_class = in.u16();
    in.u16();  // reserved
    body_bytes_ = in.u64();
    // Copies the bytes, because a slice would pin the whole read buffer while the message waits.
    step_->content.properties = Bytes::copy(in.rest().view());
    auto properties = amqp::Properties::read(step_->content.properties);
    if (in.ok() && of_class != amqp::kBasicClass)
        return fault(Code::UnexpectedFrame, "the header frame of a message has the class basic");
    if (!in.ok() || !properties)
        return fault(
            Code::SyntaxError,
            "the properties of this message cannot be read, or their tables have more than "
            "16 levels (amqp-table-depth-max)");
    if (const size_t most = line_.parts().options.message_bytes_max; *body_bytes_ > most)
        return fault(Code::PreconditionFailed, "message size " + std::to_string(*body_bytes_) +
                                                   " is larger than configured max size " +
                                                   std::to_string(most) +
                                                   " (amqp-message-bytes-max)");
    TRY(read_properties(std::move(*properties), reply_queue));
    return line_.permit(queue::Name::of(step_->name).local.empty()
                            ? resp::CommandId::QueuePut
                            : resp::CommandId::ExchangePublish,
                        *step_);
}

Checked<> Publishing::take_content(const amqp::Frame& frame, const Bytes& reply_queue) {
    const bool is_header = frame.type == amqp::FrameType::Header;
    if (!step_ || is_header == body_bytes_.has_value())
        return fault(Code::UnexpectedFrame,
                     "a message is basic.publish, a header frame and body frames");
    if (is_header)
        TRY(take_header(frame.payload, reply_queue));
    else if (body_.size() + frame.payload.size() > *body_bytes_)
        return fault(Code::FrameError, "the body of a message is longer than its header says");
    else
        body_.append(frame.payload.view());
    if (body_.size() == *body_bytes_) return finish();
    const size_t bytes = body_.size() + step_->content.properties.size();
    return line_.count_unfinished(std::exchange(counted_bytes_, bytes), bytes);
}

void Publishing::drop_message() {
    std::ignore = line_.count_unfinished(std::exchange(counted_bytes_, 0), 0);
    step_.reset();
    body_bytes_.reset();
    body_ = BytesBuilder();
}

Checked<> Publishing::finish() {
    Session::Item item{std::move(*step_)};
    item.step.content.body = body_.take();
    drop_message();
    line_.parts().metrics.published.add();
    item.then = [this, confirm = has_confirms_ ? ++last_published_ : 0](
                    const Step& step, const QueueOutcome& outcome) {
        on_result(step, outcome, confirm);
    };
    return outbox_.order_in_transaction(std::move(item));
}

void Publishing::on_result(const Step& step, const QueueOutcome& outcome, uint64_t confirm) {
    if (outcome.code == queue::kUnroutable && step.has(queue::flag::kMandatory)) {
        // Confirms go first, because some clients match a return to the oldest unconfirmed message.
        send_confirms();
        amqp::Writer out = amqp::method(Method::BasicReturn);
        out.u16(std::to_underlying(Code::NoRoute)).short_text("NO_ROUTE");
        outbox_.send(out.short_text(queue::Name::of(step.name).local).short_text(step.key.view()));
        line_.send_content(channel_, step.content);
        line_.parts().metrics.returned.add();
    }
    if (confirm == 0) return;
    if (outcome.code == queue::kQueueFull) {
        send_confirms();
        outbox_.send(amqp::method(Method::BasicNack).u64(confirm).u8(0));
        last_confirmed_ = confirm;
    }
    last_stored_ = confirm;
}

void Publishing::send_confirms() {
    const uint64_t count = last_stored_ - std::exchange(last_confirmed_, last_stored_);
    if (count > 0) outbox_.send(amqp::method(Method::BasicAck).u64(last_stored_).u8(count > 1));
}

}  // namespace asterias::edge_amqp
