#include "facet/lock/requests.h"

#include "core/store/fence.h"
#include "core/store/lease.h"
#include "facet/parse/request.h"

namespace asterias::lock {
namespace {

using grammar::Argument, grammar::Given, grammar::kSwitch, grammar::kText, grammar::Type,
    resp::CommandId;
using Takes = grammar::Kind;

template <auto... place>
constexpr grammar::Store kInto = grammar::store_in<Request, place...>;

Result<> set_lease(Request& request, const Given& given) {
    request.lease = given.text();
    return check_lease(request.lease);
}

Result<> set_token(Request& request, const Given& given) {
    request.after = given.text();
    if (kv::is_token(given.view())) return {};
    return grammar::refuse("AFTER takes a token of 26 digits");
}

template <Mode mode>
void set_mode(Request& request, const Given& given) {
    request.mode = mode;
    request.limit = given.number;
}

// clang-format off
constexpr std::string_view kNameError = "a name has 1 to 512 bytes (lock-name-bytes-max)";
constexpr Type
    kWholeName{Takes::Text, 1, kv::kLockNameBytesMax, kNameError},
    kPartOfName{Takes::Text, 0, kv::kLockNameBytesMax, kNameError},
    kValueText{Takes::Text, 0, kClaimValueBytesMax, "a value or label has at most 1024 bytes (lock-value-bytes-max)"},
    kMessageText{Takes::Text, 0, kMessageBytesMax, "a message has at most 65536 bytes (group-message-bytes-max)"},
    kLeaseTime{Takes::Time, kLeaseMsMin, kLeaseDaysMax * 24 * 3600 * 1000,
               "a lease lasts from 100 milliseconds to 30 days (lease-ms-min, lease-days-max)"},
    kWaitTime{Takes::Time, 0, kv::kLeaseMsMost, "WAIT takes milliseconds, or 0 to wait for ever"},
    kPageSize{Takes::Count, 1, kListedMax, "COUNT is 1 to 1000 (lock-list-max)"},
    kHolderCount{Takes::Count, 1, kLockClaimsMax, "the number of holders is 1 to 10000 (lock-claims-max)"},
    kEventNumber{Takes::Count, 0, INT64_MAX, "a position is 0 or more"};

constexpr Argument
    kNameArgument{"key", "name", kWholeName, kInto<&Request::name>, "Name of the lock, barrier, election or process group"},
    kLeaseArgument{"lease", "lease", kText, kInto<set_lease>, "ID of the lease"},
    kValueOption{"VALUE value", "value", kValueText, kInto<&Request::value>, "Value that other clients can read, such as an address"},
    kCountOption{"COUNT count", "limit", kPageSize, kInto<&Request::count>, "Maximum number of items in the reply", {.by_default = 100}},
    kWaitOption{"WAIT milliseconds", "wait", kWaitTime, kInto<&Request::wait_ms>, "Time to wait, or 0 for no limit"},
    kStayOption{"STAY", "stay", kSwitch, kInto<&Request::stays>, "Keep the place in the queue if the wait times out"};

constexpr Argument kGrantOptions[] = {
    {"LABEL text", "label", kValueText, kInto<&Request::value>, "Text that identifies the client"},
};
constexpr Argument kAcquireOptions[] = {
    {"SHARED", "shared", kSwitch, kInto<set_mode<Mode::Shared>>, "Take a shared lock"},
    {"LIMIT count", "limit", kHolderCount, kInto<set_mode<Mode::Semaphore>>, "Take one of this many permits", {.is_alternative = true}},
    kValueOption, kWaitOption, kStayOption,
};
constexpr Argument kListOptions[] = {
    {"PREFIX prefix", "prefix", kPartOfName, kInto<&Request::name>, "List only the names with this prefix"},
    {"AFTER name", "after", kPartOfName, kInto<&Request::after>, "Last name of the previous page"},
    kCountOption,
};
constexpr Argument kQueueingOptions[] = {kWaitOption, kStayOption};
constexpr Argument kLeaderOptions[] = {
    {"AFTER token", "after", kText, kInto<set_token>, "Return only a leader with a later token"},
    kWaitOption,
};
constexpr Argument kJoinOptions[] = {kValueOption};
constexpr Argument kReadOptions[] = {
    {"AFTER position", "after", kEventNumber, kInto<&Request::position>, "Return only the events after this position"},
    kCountOption, kWaitOption,
};

constexpr grammar::Command kCommands[] = {
    {CommandId::LeaseGrant, {{"milliseconds", "ttl", kLeaseTime, kInto<&Request::ttl_ms>, "Duration of the lease"}}, kGrantOptions},
    {CommandId::LeaseRenew, {kLeaseArgument}},
    {CommandId::LeaseRevoke, {kLeaseArgument}},
    {CommandId::LeaseTtl, {kLeaseArgument}},
    {CommandId::LockAcquire, {kNameArgument, kLeaseArgument}, kAcquireOptions},
    {CommandId::LockRelease, {kNameArgument, kLeaseArgument}},
    {CommandId::LockDescribe, {kNameArgument}},
    {CommandId::LockList, {}, kListOptions},
    {CommandId::LockToken, {kNameArgument, kLeaseArgument}},
    {CommandId::BarrierEnter, {kNameArgument, kLeaseArgument,
     {"count", "count", kHolderCount, kInto<set_mode<Mode::Barrier>>, "Number of leases that must enter"}}, kQueueingOptions},
    {CommandId::ElectionCampaign, {kNameArgument, kLeaseArgument,
     {"value", "value", kValueText, kInto<&Request::value>, kValueOption.help}}, kQueueingOptions},
    {CommandId::ElectionLeader, {kNameArgument}, kLeaderOptions},
    {CommandId::GroupJoin, {kNameArgument, kLeaseArgument}, kJoinOptions},
    {CommandId::GroupLeave, {kNameArgument, kLeaseArgument}},
    {CommandId::GroupSend, {kNameArgument, kLeaseArgument,
     {"message", "message", kMessageText, kInto<&Request::value>, "Bytes of the message"}}},
    {CommandId::GroupRead, {kNameArgument, kLeaseArgument}, kReadOptions},
    {CommandId::GroupAck, {kNameArgument, kLeaseArgument,
     {"position", "position", kEventNumber, kInto<&Request::position>, "Position of the last event to acknowledge"}}},
    {CommandId::GroupMembers, {kNameArgument}},
};
// clang-format on

std::string explain_mistake(const grammar::Mistake& mistake) {
    using enum grammar::Mistake::What;
    const bool is_named = mistake.what == OutOfBounds || mistake.what == Excluded;
    return is_named ? grammar::explain(mistake) : "syntax error";
}

Bytes notification_key_of(char kind, const Bytes& name) { return Bytes::copy(kind + name.str()); }

}  // namespace

kv::Command command_of(Call call, std::vector<Bytes> words) {
    return kv::facet_call(kv::Facet::Locks, static_cast<int64_t>(call), std::move(words));
}

Result<> check_lease(const Bytes& id) {
    if (id.size() == kLeaseIdBytes) return {};
    return grammar::refuse("this is no ID of a lease; LEASE.GRANT returns one");
}

grammar::Table command_table() { return kCommands; }

Result<Request> read_request(const kv::CommandView& command) {
    auto call = static_cast<Call>(command.number);
    // The two internal calls take the same arguments as the public commands chosen here.
    if (call == Call::Withdraw) call = Call::Release;
    if (call == Call::Evict) call = Call::Describe;
    Request request;
    TRY(grammar::read(grammar::find(kCommands, std::to_underlying(call)), command.values, &request,
                      {.explain = explain_mistake}));
    return request;
}

Bytes notification_of_lease(const Bytes& id) { return notification_key_of('l', id); }
Bytes notification_of_lock(const Bytes& name) { return notification_key_of('n', name); }
Bytes notification_of_group(const Bytes& name) { return notification_key_of('g', name); }

std::optional<Waiting> waiting_of(const kv::Command& command) {
    const auto request = read_request(command);
    if (!request || !request->wait_ms) return std::nullopt;
    Waiting waiting;
    if (*request->wait_ms > 0) waiting.most = milliseconds(*request->wait_ms);
    const auto call = static_cast<Call>(command.number);
    if (call == Call::Leader || call == Call::Read) {
        waiting.notification_key =
            (call == Call::Leader ? notification_of_lock : notification_of_group)(request->name);
        waiting.look = command;
    } else {
        const std::vector<Bytes> words{request->name.compact(), request->lease.compact()};
        waiting.notification_key = notification_of_lease(request->lease);
        waiting.look = command_of(Call::Token, words);
        if (!request->stays) waiting.give_up = command_of(Call::Withdraw, words);
    }
    for (Bytes& word : waiting.look.values)
        word = word.compact();
    return waiting;
}

}  // namespace asterias::lock

namespace asterias::kv {

Translation parse_lock(const CommandWords& asked) {
    const auto words = asked.words.arguments().subspan(1);
    Command command = facet_call(Facet::Locks, asked.spec.call, {words.begin(), words.end()});
    if (const auto read = lock::read_request(command); !read) return Refused{read.error().context};
    return Translated{std::move(command)};
}

Translation parse_lease_step(const CommandWords& asked) {
    if (const auto fine = lock::check_lease(asked.words[1]); !fine)
        return Refused{fine.error().context};
    const bool renews = asked.spec.id == resp::CommandId::LeaseRenew;
    return Translated{
        lease_command(Facet::Locks, renews ? LeaseStep::Renew : LeaseStep::Look, asked.words[1]),
        Show::LeaseTime};
}

}  // namespace asterias::kv
