#include "edge/kafka/cluster/listing.h"

#include "wire/errors/kinds.h"

namespace asterias::edge_kafka {

bool is_passing(const Error& error) {
    return errors::is(error.context, errors::TryAgain, errors::ClusterDown, errors::Loading);
}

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

Fault check_change(Exchange& exchange, Action action, const std::string& name) {
    if (const auto valid = topic::check_name(name); !valid)
        return {Code::InvalidTopic, valid.error().context};
    if (exchange.permits(action, name)) return {};
    return {Code::TopicAuthorizationFailed, "this user has no permission to run " +
                                                std::string(rights::command_for(action)) + " on '" +
                                                name + "'"};
}

}  // namespace asterias::edge_kafka
