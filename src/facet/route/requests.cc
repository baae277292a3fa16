#include "facet/route/requests.h"

#include "base/text.h"
#include "core/store/facet.h"
#include "facet/parse/request.h"
#include "proto/http/message.h"
#include "wire/json/document.h"

namespace asterias::route {
namespace {

std::unexpected<Error> wrong(const std::string& text) {
    return fail(Errc::InvalidArgument, "ERR " + text);
}

Result<> read_call_option(std::span<const Bytes>& words, ServiceCall& call) {
    const std::string option = http::lower(words[0].view().substr(0, 16));
    if (option == "once") {
        call.is_once = true;
        words = words.subspan(1);
        return {};
    }
    const size_t taken = option == "header" ? 3 : 2;
    if (words.size() < taken) return wrong("syntax error");
    const std::string_view first = words[1].view();
    if (option == "body") {
        call.body = words[1];
    } else if (option == "timeout") {
        const auto ms = http::number_of(first);
        if (!ms || *ms == 0 || *ms > static_cast<uint64_t>(kCallTimeMax / milliseconds(1)))
            return wrong("a timeout is 1 to 86400000 milliseconds (call-timeout-max)");
        call.timeout = milliseconds(static_cast<int64_t>(*ms));
    } else if (option == "header") {
        if (!http::is_token(first) || !http::is_header_value(words[2].view()))
            return wrong("the header '" + without_controls(first.substr(0, 64)) +
                         "' has a control character, or a name that is none");
        if (is_framing(first))
            return wrong("only the node may write the header " + std::string(first));
        call.headers.emplace_back(first, http::trimmed(words[2].view()));
    } else {
        return wrong("syntax error");
    }
    words = words.subspan(taken);
    return {};
}

Result<> read_page(std::span<const Bytes> words, RuleRequest& request) {
    for (; words.size() >= 2; words = words.subspan(2)) {
        const std::string option = http::lower(words[0].view());
        const auto count = http::number_of(words[1].view());
        if (option == "after")
            request.name = words[1].view().substr(0, kRuleBytesMax);
        else if (option != "count")
            break;
        else if (!count || *count < 1 || *count > kListedMax)
            return wrong("COUNT takes 1 to 1000 (proxy-page-max)");
        else
            request.count = *count;
    }
    if (!words.empty()) return wrong("syntax error");
    return {};
}

}  // namespace

Result<ServiceCall> read_call(std::span<const Bytes> words) {
    if (words.size() < 3) return wrong("syntax error");
    ServiceCall call{words[0].str(), words[1].str(), words[2].str()};
    if (const auto why = check_name(Kind::Service, call.service)) return wrong(*why);
    for (char& c : call.method)
        if (c >= 'a' && c <= 'z') c -= 'a' - 'A';
    if (!http::is_token(call.method) || call.method == "CONNECT")
        return wrong("a call takes a method such as GET or POST");
    if (!http::is_origin_target(call.target))
        return wrong("a path begins with a slash, and has no blanks; write a blank as %20");
    for (words = words.subspan(3); !words.empty();)
        TRY(read_call_option(words, call));
    size_t bytes = call.method.size() + call.target.size();
    for (const auto& [name, value] : call.headers)
        bytes += name.size() + value.size() + 4;
    if (bytes > kCallHeadBytesMax || call.headers.size() >= http::kFieldsMax)
        return wrong(
            "the path and the headers have more than 60 KiB (call-head-bytes-max), or the headers "
            "are too many (http-headers-max)");
    return call;
}

Result<RuleRequest> read_request(Call call, std::span<const Bytes> words) {
    const auto kind = words.empty() ? std::nullopt : kind_of(words[0].view());
    if (!kind) {
        std::string all;
        for (const std::string_view name : kKindNames)
            all.append(all.empty() ? "" : ", ").append(name);
        return wrong("the kinds of rules are " + all);
    }
    RuleRequest request{*kind};
    if (call == Call::List) {
        TRY(read_page(words.subspan(1), request));
        return request;
    }
    if (words.size() != (call == Call::Set ? 3 : 2)) return wrong("syntax error");
    request.name = words[1].view();
    if (const auto why = check_name(*kind, request.name)) return wrong(*why);
    if (call == Call::Delete) return request;
    constexpr const char* kTooLong = "a rule has at most 64 KiB (proxy-rule-bytes-max)";
    if (words[2].size() > 2 * kRuleBytesMax) return wrong(kTooLong);
    const auto document = json::parse(words[2]);
    if (!document) return wrong("the rule is not JSON: " + document.error().context);
    request.text = json::document_of(*document);
    if (request.text.size() > kRuleBytesMax) return wrong(kTooLong);
    if (const auto mistake = check(*kind, request.name, *document))
        return wrong(key_of(*kind, request.name) + ": " + mistake->what);
    return request;
}

}  // namespace asterias::route

namespace asterias::kv {

Translation parse_route_command(const CommandWords& asked) {
    const auto words = asked.words.arguments().subspan(1);
    auto call = static_cast<route::Call>(asked.spec.call);
    if (asked.spec.id == resp::CommandId::ServiceCall) {
        call = route::Call::Service;
    } else if (asked.spec.id == resp::CommandId::ProxyStats) {
        call = route::Call::Stats;
        if (words.size() > 1) return Refused{"ERR syntax error"};
    } else if (const auto request = route::read_request(call, words); !request) {
        return Refused{request.error().context};
    }
    return Translated{
        facet_call(Facet::Names, static_cast<int64_t>(call), {words.begin(), words.end()})};
}

}  // namespace asterias::kv
