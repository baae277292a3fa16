#include "edge/consul/forms.h"

#include <map>
#include <ranges>

#include "base/ascii.h"
#include "base/big_endian.h"
#include "base/hash.h"
#include "edge/consul/limits.def"
#include "facet/names/where.h"
#include "proto/http/message.h"
#include "proto/http/request.h"
#include "proto/http/url.h"
#include "wire/json/document.h"
#include "wire/json/writer.h"

namespace asterias::edge_consul {
namespace {

using Kind = json::Value::Kind;
using health::Probe;

constexpr double kNanosecondsMost = 10 * 365 * 24 * 3600e9;
constexpr uint64_t kUsualTimeoutMs = 10'000, kEveryMsLeast = 1000;
constexpr size_t kMetaNameBytesMost = 128, kMetaValueBytesMost = 512;

bool is_spelling_of(std::string_view given, std::string_view name) {
    return std::ranges::equal(given | std::views::filter([](char c) { return c != '_'; }), name, {},
                              lower_letter, lower_letter);
}

// Returns a null value if the member is missing.
const json::Value& member_of(const json::Value& form, std::string_view name) {
    static const json::Value kMissing;
    for (size_t i = 0; form.kind == Kind::Object && i + 1 < form.items.size(); i += 2)
        if (is_spelling_of(form.items[i].text.view(), name) && form.items[i + 1].kind != Kind::Null)
            return form.items[i + 1];
    return kMissing;
}

bool is_set(const json::Value& value) {
    if (value.kind == Kind::Boolean) return value.text.view() == "true";
    return value.kind != Kind::Null && (!value.text.empty() || !value.items.empty());
}

// Consul reads null as an empty string.
bool is_text(const json::Value& value) {
    return value.kind == Kind::String || value.kind == Kind::Null;
}

std::string text_in(const json::Value& value) {
    return value.kind == Kind::Null ? "" : value.text.str();
}

std::unexpected<Failure> wrong_type(std::string_view name, std::string_view wanted) {
    return bad_request("Request decode failed: " + std::string(name) + " must be " +
                       std::string(wanted));
}

Checked<std::span<const json::Value>> read_items(const json::Value& form, std::string_view name,
                                                 Kind kind) {
    const json::Value& value = member_of(form, name);
    if (value.kind != kind && value.kind != Kind::Null)
        return wrong_type(name, kind == Kind::Array ? "an array" : "an object");
    return value.items;
}

Checked<uint16_t> read_number(const json::Value& form, std::string_view name) {
    const json::Value& value = member_of(form, name);
    if (value.kind == Kind::Null) return 0;
    const auto number = to_number<uint16_t>(value.text.view());
    if (!number || value.kind != Kind::Number) return wrong_type(name, "a number from 0 to 65535");
    return *number;
}

// A number counts nanoseconds.
Checked<uint64_t> read_ms(const json::Value& form, std::string_view name) {
    const json::Value& value = member_of(form, name);
    if (!is_set(value)) return 0;
    const auto time = duration_of(value.text.str() + (value.kind == Kind::Number ? "ns" : ""));
    if (!time) return wrong_type(name, "a duration such as 10s");
    return std::chrono::ceil<milliseconds>(*time).count();
}

Checked<health::Pairs> read_pairs(const json::Value& form, std::string_view name) {
    const auto items = TRY(read_items(form, name, Kind::Object));
    std::map<std::string, std::string> sorted;
    for (size_t i = 0; i + 1 < items.size(); i += 2) {
        if (!is_text(items[i + 1])) return wrong_type(name, "an object of strings");
        sorted[items[i].text.str()] = text_in(items[i + 1]);
    }
    health::Pairs pairs;
    for (const auto& [key, value] : sorted)
        pairs.push_back({key, value});
    return pairs;
}

Checked<health::Pairs> read_meta(const json::Value& form, std::string_view name) {
    health::Pairs pairs = TRY(read_pairs(form, name));
    if (pairs.size() > kMetaMax)
        return bad_request("Invalid metadata: more than 64 key/value pairs (consul-meta-max)");
    for (const auto& [key, value] : pairs)
        if (key.empty() || key.size() > kMetaNameBytesMost || value.size() > kMetaValueBytesMost)
            return bad_request(
                "Invalid metadata: a key has 1 to 128 bytes, and a value at most 512");
    return pairs;
}

Checked<> read_headers(const json::Value& form, Probe& probe) {
    const auto items = TRY(read_items(form, "Header", Kind::Object));
    for (size_t i = 0; i + 1 < items.size(); i += 2)
        for (const json::Value& value : items[i + 1].items) {
            const std::string_view name = items[i].text.view();
            if (!http::is_token(name) || !http::is_header_value(value.text.view()))
                return bad_request("Invalid check: Header has a malformed name or value");
            if (!http::is_framing(http::known_field(name)))
                probe.headers.push_back({std::string(name), value.text.str()});
        }
    return {};
}

// Moves the login of a URL into a header, unless the check has that header already.
std::string without_login(const std::string& text, Probe& probe) {
    const auto url = http::Url::split(text);
    if (!url || !url->login) return text;
    const auto login = http::percent_decoded(url->user() + ':' + url->password());
    if (!login) return text;
    if (std::ranges::none_of(probe.headers, [](const health::Pair& header) {
            return http::is_named(header.name, "authorization");
        }))
        probe.headers.push_back({"Authorization", "Basic " + json::to_base64(*login)});
    return url->scheme + "://" + url->authority + url->target;
}

// Consul's agent runs on the machine of the service, so its localhost is that machine.
Checked<> place_probe(Probe& probe, const names::Machine& node) {
    const auto numeric = names::Ip::parse(probe.host);
    if (!numeric && !probe.host.empty() && !health::is_host_name(probe.host))
        return bad_request("Invalid check: its host is neither an address nor a name");
    const auto own = names::Ip::parse(node.address);
    const bool is_local =
        numeric ? !numeric->is_unicast() || (numeric->is_loopback() && !(own && own->is_loopback()))
                : probe.host.empty() || lower_case(probe.host) == "localhost";
    if (!is_local) return {};
    if (probe.uses_tls && probe.server_name.empty()) probe.server_name = probe.host;
    probe.host = node.address;
    return {};
}

Checked<Probe> read_target(const json::Value& form) {
    Probe probe;
    const std::string url = TRY(read_text(form, "HTTP")), tcp = TRY(read_text(form, "TCP"));
    const std::string grpc = TRY(read_text(form, "GRPC"));
    bool is_whole = true;
    if (!url.empty()) {
        probe.kind = Probe::Kind::Http;
        if (std::string method = TRY(read_text(form, "Method")); !method.empty())
            probe.method = std::move(method);
        probe.body = TRY(read_text(form, "Body"));
        probe.follows_redirects = !is_set(member_of(form, "DisableRedirects"));
        TRY(read_headers(form, probe));
        is_whole =
            health::set_url(probe, without_login(url, probe)) && http::is_token(probe.method);
    } else if (!tcp.empty()) {
        probe.kind = Probe::Kind::Tcp;
        probe.uses_tls = is_set(member_of(form, "TCPUseTLS"));
        is_whole = health::set_authority(probe, tcp);
    } else if (std::string_view rest = grpc; !rest.empty()) {
        probe.kind = Probe::Kind::Grpc;
        probe.uses_tls = is_set(member_of(form, "GRPCUseTLS"));
        is_whole = health::set_authority(probe, http::cut(rest, "/")) &&
                   rest.size() <= names::kCheckPathBytesMax;
        probe.path = rest;
    }
    if (!is_whole)
        return bad_request(
            "Invalid check: HTTP takes an http or https URL, TCP takes HOST:PORT, "
            "and GRPC takes HOST:PORT or HOST:PORT/SERVICE");
    return probe;
}

Checked<> read_schedule(const json::Value& form, Probe& probe) {
    const uint64_t every_ms = TRY(read_ms(form, "Interval"));
    const uint64_t timeout_ms = TRY(read_ms(form, "Timeout"));
    if (every_ms == 0)
        return bad_request("Invalid check: Interval must be > 0 for HTTP, TCP and gRPC checks");
    probe.every_ms =
        static_cast<uint32_t>(std::clamp<uint64_t>(every_ms, kEveryMsLeast, INT32_MAX));
    probe.timeout_ms = static_cast<uint32_t>(
        std::min<uint64_t>(timeout_ms ? timeout_ms : kUsualTimeoutMs, INT32_MAX));
    probe.successes = TRY(read_number(form, "SuccessBeforePassing"));
    probe.failures = TRY(read_number(form, "FailuresBeforeCritical"));
    probe.warnings = TRY(read_number(form, "FailuresBeforeWarning"));
    if (probe.warnings > probe.failures)
        return bad_request(
            "Invalid check: FailuresBeforeWarning can't be higher than FailuresBeforeCritical");
    if (probe.warnings == 0) probe.warnings = probe.failures;
    probe.skips_verification = is_set(member_of(form, "TLSSkipVerify"));
    probe.server_name = TRY(read_text(form, "TLSServerName"));
    if (!probe.server_name.empty() && !health::is_host_name(probe.server_name) &&
        !names::Ip::parse(probe.server_name))
        return bad_request("Invalid check: TLSServerName is no host name");
    return {};
}

Checked<names::CheckState> read_state(const json::Value& form) {
    names::CheckState state;
    state.id = TRY(read_text(form, "CheckID"));
    state.name = TRY(read_text(form, "Name"));
    state.notes = TRY(read_text(form, "Notes"));
    const std::string given = TRY(read_text(form, "Status"));
    const auto status = health::status_named(given.empty() ? "critical" : given);
    if (!status) return bad_request("Status for checks must be 'passing', 'warning' or 'critical'");
    state.status = *status;
    return state;
}

Checked<names::NamedCheck> read_check(const json::Value& form, const Agent& agent) {
    for (const char* kind : {"Args", "ScriptArgs", "Script", "DockerContainerID", "AliasService",
                             "AliasNode", "H2PING", "UDP", "OSService"})
        if (is_set(member_of(form, kind))) return not_served("checks with " + std::string(kind));
    names::NamedCheck check;
    check.state = TRY(read_state(form));
    check.probe = TRY(read_target(form));
    check.ttl_ms = TRY(read_ms(form, "TTL"));
    if ((check.probe.kind == Probe::Kind::None) == (check.ttl_ms == 0))
        return bad_request("Invalid check: give either TTL, or one of HTTP, TCP and GRPC");
    constexpr const char* kTypes[] = {"ttl", "tcp", "http", "grpc"};
    check.state.type = kTypes[std::to_underlying(check.probe.kind)];
    if (!check.ttl_ms) {
        TRY(read_schedule(form, check.probe));
        TRY(place_probe(check.probe, agent.node));
    }
    if (const uint64_t ms = TRY(read_ms(form, "DeregisterCriticalServiceAfter")))
        check.deregister_ms = std::max<uint64_t>(ms, agent.deregister_min / milliseconds(1));
    return check;
}

// Returns the members Check and Checks, without those that are empty.
Checked<std::vector<const json::Value*>> checks_in(const json::Value& form) {
    const auto more = TRY(read_items(form, "Checks", Kind::Array));
    if (more.size() > kChecksMax) return bad_request("too many checks (consul-checks-max)");
    std::vector<const json::Value*> all{&member_of(form, "Check")};
    for (const json::Value& one : more)
        all.push_back(&one);
    std::erase_if(all, [](const json::Value* one) {
        for (size_t i = 1; one->kind == Kind::Object && i < one->items.size(); i += 2)
            if (is_set(one->items[i]) && one->items[i].text.view() != "0") return false;
        return one->kind == Kind::Object || one->kind == Kind::Null;
    });
    return all;
}

Checked<> read_weights(const json::Value& form, names::Listed& listed) {
    const json::Value& weights = member_of(form, "Weights");
    const uint16_t passing = TRY(read_number(weights, "Passing"));
    const uint16_t warning = TRY(read_number(weights, "Warning"));
    if (passing == 0 && warning == 0) return {};
    if (passing == 0) return bad_request("Invalid Weights: Passing must be greater than 0");
    listed.passing_weight = passing;
    listed.warning_weight = warning;
    return {};
}

// The agent and the catalogue have different members for the name.
Checked<names::Instance> read_service(const json::Value& form, std::string_view name_member,
                                      const names::Machine& node) {
    const json::Value& connect = member_of(form, "Connect");
    const std::string kind = TRY(read_text(form, "Kind"));
    if ((!kind.empty() && kind != "typical") || is_set(member_of(connect, "Native")) ||
        member_of(connect, "SidecarService").kind == Kind::Object)
        return not_served("Connect, Consul's service mesh");
    names::Instance one;
    names::Profile& profile = one.profile.emplace();
    names::Listed& listed = profile.listed;
    profile.node = node;
    listed.name = TRY(read_text(form, name_member));
    if (listed.name.empty()) return bad_request("Missing service name");
    listed.id = TRY(read_text(form, "ID"));
    if (listed.id.empty()) listed.id = listed.name;
    one.id = names::instance_id_of(node.name, listed.id);
    one.service = names::service_name_of(listed.name);
    if (one.service == names::kNodesService) return bad_request("this service name is reserved");
    one.port = TRY(read_number(form, "Port"));
    listed.address = TRY(read_text(form, "Address"));
    listed.meta = TRY(read_meta(form, "Meta"));
    listed.allows_tag_override = is_set(member_of(form, "EnableTagOverride"));
    TRY(read_weights(form, listed));
    if (const json::Value& tagged = member_of(form, "TaggedAddresses");
        tagged.kind == Kind::Object) {
        json::Object all;
        for (size_t i = 0; i + 1 < tagged.items.size(); i += 2) {
            const std::string address = TRY(read_text(tagged.items[i + 1], "Address"));
            const uint16_t port = TRY(read_number(tagged.items[i + 1], "Port"));
            all.add(tagged.items[i].text.view(),
                    json::Object().add("Address", address).add("Port", port));
        }
        listed.tagged_addresses = all.text();
    }
    const auto tags = TRY(read_items(form, "Tags", Kind::Array));
    for (const json::Value& tag : tags) {
        if (!is_text(tag)) return wrong_type("Tags", "an array of strings");
        one.tags.push_back(text_in(tag));
    }
    for (const auto& [name, value] : listed.meta)
        if (names::is_attribute_name(name) && value.size() <= names::kAttributeBytesMax &&
            one.attributes.size() < names::kAttributesMax)
            one.attributes.emplace_back(name, value);
    return one;
}

std::string family_of(const names::Ip& address) { return address.is_v4() ? "_ipv4" : "_ipv6"; }

}  // namespace

std::optional<Duration> duration_of(std::string_view text) {
    constexpr std::pair<std::string_view, double> kUnits[] = {
        {"ns", 1}, {"us", 1e3}, {"µs", 1e3}, {"ms", 1e6}, {"s", 1e9}, {"m", 60e9}, {"h", 3600e9}};
    // Consul treats a negative time like none.
    const bool is_negative = take_prefix(text, "-");
    if (text == "0") return Duration();
    if (text.empty()) return std::nullopt;
    double sum = 0;
    while (!text.empty()) {
        const size_t digits = std::min(text.find_first_not_of("0123456789."), text.size());
        const auto number = to_number<double>(text.substr(0, digits));
        text.remove_prefix(digits);
        const auto* unit = std::ranges::find_if(
            kUnits, [&text](const auto& one) { return take_prefix(text, one.first); });
        if (!number || unit == std::end(kUnits)) return std::nullopt;
        sum += *number * unit->second;
    }
    if (is_negative) return Duration();
    return std::chrono::nanoseconds(static_cast<int64_t>(std::min(sum, kNanosecondsMost)));
}

names::Machine machine_at(const std::string& address) {
    names::Machine node{.name = names::node_name_of(address),
                        .address = address,
                        .meta = {{"consul-network-segment", ""}}};
    node.id = to_hex(big_endian(stable_hash(address)) + big_endian(stable_hash(address + " ")));
    for (const size_t dash : {8U, 13U, 18U, 23U})
        node.id.insert(dash, "-");
    const auto numeric = names::Ip::parse(address);
    for (const std::string network : {"lan", "wan"}) {
        node.tagged_addresses.push_back({network, address});
        if (numeric) node.tagged_addresses.push_back({network + family_of(*numeric), address});
    }
    return node;
}

Checked<json::Value> read_body(const Bytes& body) {
    auto form = json::parse(body);
    if (!form) return bad_request("Request decode failed: " + form.error().context);
    if (form->kind != Kind::Object) return wrong_type("the body", "an object");
    return std::move(*form);
}

Checked<std::string> read_text(const json::Value& form, std::string_view name) {
    const json::Value& value = member_of(form, name);
    if (!is_text(value)) return wrong_type(name, "a string");
    return text_in(value);
}

Checked<names::Instance> read_agent_service(const json::Value& form, const Agent& agent) {
    names::Instance one = TRY(read_service(form, "Name", agent.node));
    names::Listed& listed = one.profile->listed;
    one.profile->is_of_agent = true;
    if (const auto numeric = names::Ip::parse(listed.address);
        numeric && listed.tagged_addresses.empty()) {
        const auto place = json::Object().add("Address", listed.address).add("Port", one.port);
        const std::string family = family_of(*numeric);
        listed.tagged_addresses =
            json::Object().add("lan" + family, place).add("wan" + family, place).text();
    }
    const auto all = TRY(checks_in(form));
    std::vector<names::NamedCheck>& checks = one.profile->checks;
    for (const json::Value* given : all) {
        names::NamedCheck check = TRY(read_check(*given, agent));
        if (check.state.id.empty())
            check.state.id = "service:" + listed.id +
                             (all.size() > 1 ? ":" + std::to_string(checks.size() + 1) : "");
        if (check.state.name.empty()) check.state.name = "Service '" + listed.name + "' check";
        checks.push_back(std::move(check));
    }
    return one;
}

Checked<CheckForm> read_agent_check(const json::Value& form, const Agent& agent) {
    if (!is_set(member_of(form, "Name"))) return bad_request("Missing check name");
    CheckForm read;
    read.service_id = TRY(read_text(form, "ServiceID"));
    read.check = TRY(read_check(form, agent));
    names::CheckState& state = read.check.state;
    if (state.id.empty()) state.id = TRY(read_text(form, "ID"));
    if (state.id.empty()) state.id = state.name;
    return read;
}

Checked<CatalogueForm> read_catalogue(const json::Value& form) {
    CatalogueForm read;
    names::Machine& node = read.node;
    node.name = TRY(read_text(form, "Node"));
    node.id = TRY(read_text(form, "ID"));
    node.address = TRY(read_text(form, "Address"));
    node.meta = TRY(read_meta(form, "NodeMeta"));
    node.tagged_addresses = TRY(read_pairs(form, "TaggedAddresses"));
    read.keeps_node = is_set(member_of(form, "SkipNodeUpdate"));
    if (node.name.empty()) return bad_request("Must provide node");
    if (node.address.empty() && !read.keeps_node)
        return bad_request("Must provide address if SkipNodeUpdate is not set");
    if (const json::Value& service = member_of(form, "Service"); is_set(service))
        read.service = TRY(read_service(service, "Service", node));
    const auto all = TRY(checks_in(form));
    for (const json::Value* given : all) {
        CheckForm& one = read.checks.emplace_back();
        one.service_id = TRY(read_text(*given, "ServiceID"));
        names::CheckState& state = one.check.state;
        state = TRY(read_state(*given));
        state.type = TRY(read_text(*given, "Type"));
        state.output = TRY(read_text(*given, "Output"));
        state.output.resize(std::min(state.output.size(), names::kCheckOutputBytesMax));
        if (state.id.empty()) state.id = state.name;
        if (state.id.empty()) return bad_request("Must provide a CheckID or a Name for each check");
    }
    return read;
}

}  // namespace asterias::edge_consul
