#include "facet/names/requests.h"

#include <set>

#include "base/hash.h"
#include "base/text.h"
#include "core/store/arguments.h"
#include "core/store/lease.h"
#include "facet/parse/request.h"

namespace asterias::names {
namespace {

constexpr uint32_t kUsualEveryMs = 5000, kUsualTimeoutMs = 2000;
constexpr int64_t kTtlMsLeast = 100, kTtlMsMost = int64_t{30} * 24 * 3600 * 1000;

std::unexpected<Error> wrong(const std::string& text) {
    return fail(Errc::InvalidArgument, "ERR " + text);
}

std::string in_quotes(std::string_view text) {
    return "'" + without_controls(text.substr(0, kNameBytesMax)) + "'";
}

Result<> check_name(std::string_view name) {
    if (is_name(name)) return {};
    return wrong(in_quotes(name) +
                 " is no name of a service. A name such as shop/web has at most 128 bytes "
                 "(service-name-bytes-max). Each part has 1 to 63 of a-z, 0-9, - and _, and begins "
                 "with a letter or digit");
}

Result<> check_id(std::string_view id) {
    if (is_label(id)) return {};
    return wrong(in_quotes(id) +
                 " is no ID of an instance. An ID has 1 to 63 of a-z, 0-9, - and _ "
                 "(service-label-bytes-max), and begins with a letter or digit");
}

// The path goes into a request line as it is.
Result<> check_check(const Check& check) {
    if (check.kind == Check::Kind::None) return {};
    const bool is_plain =
        std::ranges::all_of(check.path, [](char c) { return c > ' ' && c < 127; });
    if (check.kind == Check::Kind::Http &&
        (!check.path.starts_with('/') || !is_plain || check.path.size() > kCheckPathBytesMax))
        return wrong(
            "an HTTP check takes a path such as /health, of at most 512 bytes "
            "(check-path-bytes-max) and without blanks; it goes to the address of the instance");
    if (check.every_ms < kCheckMsMin || check.every_ms > kCheckSecondsMax * 1000)
        return wrong(
            "checks are 100 milliseconds to an hour apart (check-ms-min, check-seconds-max)");
    if (check.timeout_ms < kCheckMsMin || check.timeout_ms > std::min(check.every_ms, 60'000U))
        return wrong(
            "the timeout of a check is from 100 milliseconds (check-ms-min) to a minute, and at "
            "most its interval");
    if (check.failures < 1 || check.failures > kCheckFailuresMax)
        return wrong("the failures of a check are 1 to 100 (check-failures-max)");
    if (check.port == 0) return wrong("a check needs a port; give the instance or the check one");
    return {};
}

// The options of a command, one after the other.
class OptionWords {
public:
    explicit OptionWords(std::span<const Bytes> words) : words_(words) {}

    bool is_empty() const { return words_.empty(); }
    // Takes the next word if it is this keyword, which is given once unless it `repeats`.
    bool takes(std::string_view keyword, bool repeats = false) {
        if (!kv::is_word(words_.front(), keyword) || !(repeats || seen_.insert(keyword).second))
            return false;
        last_ = words_.front().view();
        words_ = words_.subspan(1);
        return true;
    }
    Result<std::string> text() {
        if (is_empty()) return wrong("syntax error: " + std::string(last_) + " lacks its value");
        return std::exchange(words_, words_.subspan(1)).front().str();
    }
    template <typename Number>
    Result<> number(Number& out, int64_t least, int64_t most) {
        const std::string word = TRY(text());
        int64_t number = 0;
        if (!kv::parse_integer(word, number) || number < least || number > most)
            return wrong(std::string(last_) + " takes a number from " + std::to_string(least) +
                         " to " + std::to_string(most) + ", not " + in_quotes(word));
        out = static_cast<Number>(number);
        return {};
    }
    std::unexpected<Error> unknown() const {
        return wrong("syntax error: the option " + in_quotes(words_.front().view()) +
                     " is unknown, is repeated, or excludes an earlier one");
    }

private:
    std::span<const Bytes> words_;
    std::string_view last_ = "the port";
    std::set<std::string_view> seen_;
};

Result<> read_instance_option(OptionWords& words, Instance& one) {
    Check& check = one.check;
    const bool has_check = check.kind != Check::Kind::None;
    if (words.takes("ttl")) return words.number(one.ttl_ms, kTtlMsLeast, kTtlMsMost);
    if (words.takes("weight")) return words.number(one.weight, 0, UINT16_MAX);
    if (words.takes("checkport")) return words.number(check.port, 1, UINT16_MAX);
    if (words.takes("every")) return words.number(check.every_ms, 1, INT32_MAX);
    if (words.takes("timeout")) return words.number(check.timeout_ms, 1, INT32_MAX);
    if (words.takes("failures")) return words.number(check.failures, 1, INT32_MAX);
    if (words.takes("attribute", true)) {
        std::string name = TRY(words.text()), value = TRY(words.text());
        one.attributes.emplace_back(std::move(name), std::move(value));
    } else if (!has_check && words.takes("tcp")) {
        check.kind = Check::Kind::Tcp;
    } else if (!has_check && words.takes("http")) {
        check.kind = Check::Kind::Http;
        check.path = TRY(words.text());
    } else {
        return words.unknown();
    }
    return {};
}

Result<> read_search_option(Call call, OptionWords& words, Search& search, std::string& where) {
    using By = Search::By;
    const bool finds = call != Call::List, watches = call == Call::Watch;
    const auto take_text = [&words](std::string& out) -> Result<> {
        out = TRY(words.text());
        return {};
    };
    for (const auto& [keyword, by] :
         {std::pair{"under", By::Under}, {"name", By::Name}, {"id", By::Id}}) {
        if (search.by != By::Nothing || (!finds && by != By::Under) || !words.takes(keyword))
            continue;
        search.by = by;
        TRY(take_text(search.text));
        return by == By::Id ? check_id(search.text) : check_name(search.text);
    }
    if (finds && words.takes("where")) return take_text(where);
    if (!watches && words.takes("after")) return take_text(search.after);
    if (watches && words.takes("cursor")) return take_text(search.cursor);
    if (watches && words.takes("wait"))
        return words.number(search.wait_ms.emplace(), 0, kv::kLeaseMsMost);
    if (words.takes("count")) return words.number(search.count, 1, kFoundMax);
    if (finds && words.takes("all"))
        search.takes_all = true;
    else if (words.takes("stale"))
        search.may_be_stale = true;
    else
        return words.unknown();
    return {};
}

}  // namespace

kv::Command command_of(Call call, std::vector<Bytes> words) {
    return kv::facet_call(kv::Facet::Names, static_cast<int64_t>(call), std::move(words));
}

std::string timer_of(std::string_view service, std::string_view id) {
    return std::string(service).append(" ").append(id);
}

Result<> check_instance(const Instance& one) {
    TRY(check_name(one.service));
    TRY(check_id(one.id));
    if (!one.address.is_unicast())
        return wrong(one.address.text() +
                     " names no single machine; give the address at which clients reach it");
    if (one.attributes.size() > kAttributesMax)
        return wrong("an instance has at most 32 attributes (service-attributes-max)");
    std::string_view earlier;
    for (const auto& [name, value] : one.attributes) {
        if (!is_attribute_name(name))
            return wrong(in_quotes(name) +
                         " is no name of an attribute, which has 1 to 63 letters, digits and _-./");
        if (name <= std::exchange(earlier, name))
            return wrong("the attribute " + in_quotes(name) + " is given twice");
        if (value.size() > kAttributeBytesMax)
            return wrong("the attribute " + in_quotes(name) +
                         " has more than 191 bytes (service-attribute-bytes-max)");
    }
    return check_check(one.check);
}

Result<Instance> read_registration(std::span<const Bytes> all) {
    if (all.size() < 4) return wrong("syntax error");
    Instance one{.id = all[1].str(), .service = all[0].str()};
    const auto address = Ip::parse(all[2].view());
    if (!address)
        return wrong(in_quotes(all[2].view()) +
                     " is no numeric address such as 10.0.0.7 or fd00::7; names are not resolved");
    one.address = *address;
    OptionWords words(all.subspan(3));
    TRY(words.number(one.port, 0, UINT16_MAX));
    while (!words.is_empty() && one.attributes.size() <= kAttributesMax)
        TRY(read_instance_option(words, one));
    std::ranges::sort(one.attributes);
    if (Check& check = one.check; check.kind != Check::Kind::None) {
        if (!check.port) check.port = one.port;
        if (!check.every_ms) check.every_ms = std::max(kUsualEveryMs, check.timeout_ms);
        if (!check.timeout_ms) check.timeout_ms = std::min(kUsualTimeoutMs, check.every_ms);
        if (!check.failures) check.failures = 1;
        one.health = Health::Unchecked;
    }
    TRY(check_instance(one));
    if (one.check.kind == Check::Kind::None && one.check != Check())
        return wrong("a port, interval, timeout or count of failures needs a TCP or HTTP check");
    return one;
}

Result<> check_change(Call call, std::span<const Bytes> words) {
    if (call == Call::Register) {
        TRY(read_registration(words));
        return {};
    }
    if (words.size() != (call == Call::Unlink ? 1 : 2)) return wrong("syntax error");
    TRY(check_name(words.front().view()));
    return call == Call::Deregister ? check_id(words[1].view()) : check_name(words.back().view());
}

Result<Search> read_search(Call call, std::span<const Bytes> all) {
    Search search;
    std::string where;
    for (OptionWords words(all); !words.is_empty();)
        TRY(read_search_option(call, words, search, where));
    if (search.after.size() > kNameBytesMax || search.cursor.size() > kNameBytesMax)
        return wrong("AFTER and CURSOR take what an earlier reply has returned");
    auto parsed = Where::parse(where);
    if (!parsed) return wrong(parsed.error().context);
    search.where = std::move(*parsed);
    search.fingerprint = stable_hash(std::to_string(std::to_underlying(search.by)) + search.text +
                                     (search.takes_all ? "+" : " ") + where);
    return search;
}

}  // namespace asterias::names

namespace asterias::kv {

Translation parse_service_change(const CommandWords& asked) {
    const auto call = static_cast<names::Call>(asked.spec.call);
    const auto words = asked.words.arguments().subspan(1);
    if (const auto fine = names::check_change(call, words); !fine)
        return Refused{fine.error().context};
    return Translated{names::command_of(call, {words.begin(), words.end()})};
}

Translation parse_service_renew(const CommandWords& asked) {
    const auto words = asked.words.arguments().subspan(1);
    if (const auto fine = names::check_change(names::Call::Deregister, words); !fine)
        return Refused{fine.error().context};
    const Bytes timer = Bytes::copy(names::timer_of(words[0].view(), words[1].view()));
    return Translated{lease_command(Facet::Names, LeaseStep::Renew, timer), Show::InstanceTime};
}

Translation parse_service_search(const CommandWords& asked) {
    const auto words = asked.words.arguments().subspan(1);
    const auto call = asked.spec.id == resp::CommandId::ServiceList   ? names::Call::List
                      : asked.spec.id == resp::CommandId::ServiceFind ? names::Call::Find
                                                                      : names::Call::Watch;
    return Translated{names::command_of(call, {words.begin(), words.end()})};
}

}  // namespace asterias::kv
