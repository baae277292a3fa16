#include "edge/kafka/listing.h"

#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {

Fault fault_of(const Result<edge::TopicPtr>& result, Code invalid) {
    if (result) return {};
    const std::string& text = result.error().context;
    const auto with = [&text](Code code) { return Fault{code, text.substr(text.find(' ') + 1)}; };
    switch (result.error().code) {
        case Errc::InvalidArgument:
            return with(invalid);
        case Errc::AlreadyExists:
            return with(Code::TopicAlreadyExists);
        case Errc::NotFound:
            return with(Code::UnknownTopicOrPartition);
        case Errc::Limit:
            return with(Code::PolicyViolation);
        default:
            return with(errors::is(text, errors::Err, errors::OutOfMemory)
                            ? Code::UnknownServerError
                            : Code::RequestTimedOut);
    }
}

Fault check_change(Exchange& exchange, resp::CommandId command, const Bytes& name) {
    if (const auto valid = topic::check_name(name.view()); !valid)
        return {Code::InvalidTopic, valid.error().context};
    if (exchange.permits(command, users::kWrite, name.view())) return {};
    return {Code::TopicAuthorizationFailed, "this user has no permission to run " +
                                                std::string(resp::command_spec(command).name) +
                                                " on '" + name.str() + "'"};
}

}  // namespace asterias::edge_kafka
