#include "facet/job/requests.h"

#include "base/ascii.h"
#include "base/text.h"
#include "core/store/arguments.h"
#include "facet/names/path.h"
#include "facet/parse/request.h"

namespace asterias::job {
namespace {

using resp::CommandId;

constexpr uint64_t kWaitMsMost = uint64_t{365} * 24 * 3600 * 1000;

Result<uint64_t> number_in(const Bytes& word, std::string_view what, uint64_t least,
                           uint64_t most) {
    const auto number = to_number(word.view());
    if (number && *number >= least && *number <= most) return *number;
    return fail(Errc::InvalidArgument, std::string(what) + " takes a whole number from " +
                                           std::to_string(least) + " to " + std::to_string(most));
}

Result<> read_option(std::string_view option, const Bytes& value, Request& request) {
    if (option == "prefix")
        request.name = value.str();
    else if (option == "count")
        request.count = TRY(number_in(value, "COUNT (job-count-max)", 1, kListCountMax));
    else if (option == "wait")
        request.wait_ms = TRY(number_in(value, "WAIT", 0, kWaitMsMost));
    else if (request.verb == Request::Verb::List)
        request.after = value.str();
    else
        request.cursor = TRY(number_in(value, "the cursor", 0, UINT64_MAX));
    return {};
}

Result<> read_options(std::span<const Bytes> words, std::vector<std::string_view> known,
                      Request& request) {
    std::string all;
    for (const std::string_view option : known)
        all.append(all.empty() ? "" : ", ").append(option);
    for (size_t at = 0; at < words.size(); ++at) {
        const auto found =
            std::ranges::find_if(known, [&](auto name) { return kv::is_word(words[at], name); });
        if (found == known.end())
            return fail(Errc::InvalidArgument,
                        "'" + without_controls(words[at].view().substr(0, 64)) +
                            "' is no option here, or is given twice; there are: " + all);
        const std::string_view option = *found;
        known.erase(found);
        if (option == "all")
            request.with_ended = true;
        else if (option == "now")
            request.is_at_once = true;
        else if (++at == words.size())
            return fail(Errc::InvalidArgument, "the last option needs a value");
        else
            TRY(read_option(option, words[at], request));
    }
    return {};
}

Result<> read_cron(std::span<const Bytes> words, Request& request) {
    request.schedule = TRY(read_schedule(words[0].view()));
    request.when = words[0].str();
    request.spec = TRY(read_spec(words[1]));
    const Demand& demand = request.spec.demand;
    if (demand.copies > 1 || demand.on_every_node || demand.restarts || request.spec.is_followed)
        return fail(Errc::InvalidArgument,
                    "a cron entry starts one copy for each tick, so it excludes 'copies', "
                    "'every_node', 'restart', 'erase' and 'follow'");
    return {};
}

}  // namespace

Result<Request> read_request(CommandId command, std::span<const Bytes> words) {
    using enum CommandId;
    // In the order of the verbs.
    constexpr CommandId kCommands[] = {JobRun,  JobCron, JobKill, JobDelete,
                                       JobSeen, JobShow, JobLogs, JobList};
    Request request{
        static_cast<Request::Verb>(std::ranges::find(kCommands, command) - std::begin(kCommands))};
    if (command != JobList) {
        if (!names::is_name(words[0].view()))
            return fail(Errc::InvalidArgument,
                        "the name of a program is like that of a service: at most 128 bytes, in "
                        "parts of a-z, 0-9, '-' and '_' with '/' between them, such as shop/web");
        request.name = words[0].str();
        words = words.subspan(1);
    }
    if (command == JobRun) request.spec = TRY(read_spec(words[0]));
    if (command == JobCron) TRY(read_cron(words, request));
    if (command == JobSeen) TRY(read_option("after", words[0], request));
    if (command == JobKill) TRY(read_options(words, {"now"}, request));
    if (command == JobLogs) TRY(read_options(words, {"after", "wait"}, request));
    if (command == JobList) TRY(read_options(words, {"prefix", "after", "count", "all"}, request));
    return request;
}

kv::Command command_of(const Request& request) {
    // An erasure makes room, so it passes a full disk.
    const Call call = request.spec.demand.erases            ? Call::Change
                      : request.verb <= Request::Verb::Cron ? Call::Begin
                      : request.verb < Request::Verb::Show  ? Call::Change
                                                            : Call::Read;
    return kv::typed_call(kv::Facet::Jobs, call, request);
}

kv::Command command_of(const Exchange& exchange) {
    return kv::typed_call(kv::Facet::Jobs, Call::Exchange, exchange);
}

}  // namespace asterias::job

namespace asterias::kv {

Translation parse_job(const CommandWords& asked) {
    auto request = job::read_request(asked.spec.id, asked.words.arguments().subspan(1));
    if (!request) return Refused{"ERR " + request.error().context};
    request->user = asked.limits.user;
    return Translated{job::command_of(*request)};
}

}  // namespace asterias::kv
