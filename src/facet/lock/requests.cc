#include "facet/lock/requests.h"

#include <algorithm>
#include <span>

#include "core/store/arguments.h"
#include "core/store/fence.h"
#include "core/store/lease.h"
#include "facet/parse/request.h"

namespace asterias::lock {
namespace {

enum class Word : uint8_t {
    None,
    Name,
    Lease,
    Ttl,
    Value,
    Label,
    Message,
    Prefix,
    AfterName,
    AfterToken,
    Position,
    Count,
    Wait,
    Permits,
    Parties,
    Shared,  // these two have no argument
    Stay,
};

struct Option {
    std::string_view keyword;
    Word word = Word::None;
};
struct Shape {
    Word fixed[3];
    Option options[5]{};
};

Shape shape_of(Call call) {
    using enum Word;
    constexpr Option kWait{"wait", Wait}, kStay{"stay", Stay}, kCount{"count", Count};
    switch (call) {
        case Call::Grant:
            return {{Ttl}, {{"label", Label}}};
        case Call::Revoke:
            return {{Lease}};
        case Call::Acquire:
            return {{Name, Lease},
                    {{"shared", Shared}, {"limit", Permits}, {"value", Value}, kWait, kStay}};
        case Call::List:
            return {{}, {{"prefix", Prefix}, {"after", AfterName}, kCount}};
        case Call::Enter:
            return {{Name, Lease, Parties}, {kWait, kStay}};
        case Call::Campaign:
            return {{Name, Lease, Value}, {kWait, kStay}};
        case Call::Leader:
            return {{Name}, {{"after", AfterToken}, kWait}};
        case Call::Join:
            return {{Name, Lease}, {{"value", Value}}};
        case Call::Send:
            return {{Name, Lease, Message}};
        case Call::Read:
            return {{Name, Lease}, {{"after", Position}, kCount, kWait}};
        case Call::Ack:
            return {{Name, Lease, Position}};
        case Call::Describe:
        case Call::Members:
        case Call::Evict:
            return {{Name}};
        default:
            return {{Name, Lease}};
    }
}

std::unexpected<Error> refuse(std::string_view text) {
    return fail(Errc::InvalidArgument, std::string(text));
}

Result<int64_t> number_in(const Bytes& text, int64_t least, int64_t most, std::string_view error) {
    int64_t number = 0;
    if (!kv::parse_integer(text.view(), number) || number < least || number > most)
        return refuse(error);
    return number;
}

Result<> read_number(Word word, const Bytes& text, Request& request) {
    if (word == Word::Ttl) {
        request.ttl_ms = TRY(number_in(
            text, kLeaseMsMin, kLeaseDaysMax * 24 * 3600 * 1000,
            "ERR a lease lasts from 100 milliseconds to 30 days (lease-ms-min, lease-days-max)"));
    } else if (word == Word::Position) {
        request.position = TRY(number_in(text, 0, INT64_MAX, "ERR a position is 0 or more"));
    } else if (word == Word::Count) {
        request.count =
            TRY(number_in(text, 1, kListedMax, "ERR COUNT is 1 to 1000 (lock-list-max)"));
    } else if (word == Word::Wait) {
        request.wait_ms = TRY(number_in(text, 0, kv::kLeaseMsMost,
                                        "ERR WAIT takes milliseconds, or 0 to wait for ever"));
    } else {
        request.limit = TRY(number_in(text, 1, kLockClaimsMax,
                                      "ERR the number of holders is 1 to 10000 (lock-claims-max)"));
    }
    return {};
}

Result<> read_word(Word word, const Bytes& text, Request& request) {
    using enum Word;
    if (word == Shared || word == Permits || word == Parties) {
        if (request.mode != Mode::Exclusive)
            return refuse("ERR SHARED and LIMIT exclude each other");
        request.mode = word == Shared    ? Mode::Shared
                       : word == Permits ? Mode::Semaphore
                                         : Mode::Barrier;
    }
    switch (word) {
        case Name:
        case Prefix:
        case AfterName:
            if ((text.empty() && word == Name) || text.size() > kv::kLockNameBytesMax)
                return refuse("ERR a name has 1 to 512 bytes (lock-name-bytes-max)");
            (word == AfterName ? request.after : request.name) = text;
            return {};
        case Lease:
            request.lease = text;
            return check_lease(text);
        case Value:
        case Label:
            if (text.size() > kClaimValueBytesMax)
                return refuse("ERR a value or label has at most 1024 bytes (lock-value-bytes-max)");
            request.value = text;
            return {};
        case Message:
            if (text.size() > kMessageBytesMax)
                return refuse("ERR a message has at most 65536 bytes (group-message-bytes-max)");
            request.value = text;
            return {};
        case AfterToken:
            if (!kv::is_token(text.view())) return refuse("ERR AFTER takes a token of 26 digits");
            request.after = text;
            return {};
        case Stay:
            request.stays = true;
            return {};
        case Shared:
            return {};
        default:
            return read_number(word, text, request);
    }
}

Bytes bell_of(char kind, const Bytes& name) { return Bytes::copy(kind + name.str()); }

}  // namespace

kv::Command command_of(Call call, std::vector<Bytes> words) {
    return kv::facet_call(kv::Facet::Locks, static_cast<int64_t>(call), std::move(words));
}

Result<> check_lease(const Bytes& id) {
    if (id.size() == kLeaseIdBytes) return {};
    return refuse("ERR this is no ID of a lease; LEASE.GRANT returns one");
}

Result<Request> read_request(const kv::CommandView& command) {
    const Shape shape = shape_of(static_cast<Call>(command.number));
    Request request;
    std::span<const Bytes> words = command.values;
    const auto take = [&](Word word) -> Result<> {
        if (word >= Word::Shared) return read_word(word, {}, request);
        if (words.empty()) return refuse(kv::kSyntaxError);
        return read_word(word, std::exchange(words, words.subspan(1)).front(), request);
    };
    for (const Word word : shape.fixed)
        if (word != Word::None) TRY(take(word));
    for (uint32_t seen = 0; !words.empty();) {
        const Option* option = std::ranges::find_if(shape.options, [&](const Option& one) {
            return one.word != Word::None && kv::is_word(words.front(), one.keyword);
        });
        const uint32_t bit = 1u << (option - shape.options);
        if (option == std::end(shape.options) || seen & bit) return refuse(kv::kSyntaxError);
        seen |= bit;
        words = words.subspan(1);
        TRY(take(option->word));
    }
    return request;
}

Bytes bell_of_lease(const Bytes& id) { return bell_of('l', id); }
Bytes bell_of_lock(const Bytes& name) { return bell_of('n', name); }
Bytes bell_of_group(const Bytes& name) { return bell_of('g', name); }

std::optional<Waiting> waiting_of(const kv::Command& command) {
    const auto request = read_request(command);
    if (!request || !request->wait_ms) return std::nullopt;
    Waiting waiting;
    if (*request->wait_ms > 0) waiting.most = milliseconds(*request->wait_ms);
    const auto call = static_cast<Call>(command.number);
    if (call == Call::Leader || call == Call::Read) {
        waiting.bell = (call == Call::Leader ? bell_of_lock : bell_of_group)(request->name);
        waiting.look = command;
    } else {
        const std::vector<Bytes> words{request->name.compact(), request->lease.compact()};
        waiting.bell = bell_of_lease(request->lease);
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
