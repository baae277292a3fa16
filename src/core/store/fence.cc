#include "core/store/fence.h"

#include <algorithm>
#include <charconv>

#include "base/check.h"
#include "base/mutant.h"
#include "core/store/command.h"

namespace asterias::kv {
namespace {

constexpr size_t kTokenPartBytes = kTokenBytes / 2;

std::string padded(uint64_t number) {
    CHECK(number < kTokenPartEnd, "a part of a token has 13 digits");
    const std::string digits = std::to_string(number);
    return std::string(kTokenPartBytes - digits.size(), '0') + digits;
}

std::string_view token_in(const Bytes& fence) { return fence.view().substr(0, kTokenBytes); }
std::string_view lock_in(const Bytes& fence) { return fence.view().substr(kTokenBytes); }

}  // namespace

std::string token_of(uint64_t era, uint64_t number) { return padded(era) + padded(number); }

bool is_token(std::string_view text) {
    return text.size() == kTokenBytes && text.find_first_not_of("0123456789") == text.npos;
}

uint64_t era_of(std::string_view token) {
    uint64_t era = 0;
    std::from_chars(token.data(), token.data() + kTokenPartBytes, era);
    return era;
}

Result<Bytes> make_fence(std::string_view lock, std::string_view token) {
    if (lock.empty() || lock.size() > kLockNameBytesMax)
        return fail(Errc::InvalidArgument, "ERR a name has 1 to 512 bytes (lock-name-bytes-max)");
    if (!is_token(token) || era_of(token) == 0)
        return fail(Errc::InvalidArgument,
                    "ERR a token has the 26 digits that LOCK.ACQUIRE returns; keep it as text");
    return Bytes::copy(std::string(token).append(lock));
}

bool is_fence(const Bytes& fence) {
    return fence.size() > kTokenBytes && make_fence(lock_in(fence), token_in(fence));
}

Bytes locked_name_of(const Bytes& fence) {
    return Bytes::copy("(fence) " + std::string(lock_in(fence)));
}

Bytes marks_prefix(KeyspaceId keyspace) {
    BytesBuilder out(5);
    out.push_back(static_cast<uint8_t>(Space::Fences));
    append_big_endian(out, keyspace.value, 4);
    return out.take();
}

Bytes lock_marks_prefix(KeyspaceId keyspace) {
    return Bytes::copy(marks_prefix(keyspace).str() + 'l');
}

Bytes mark_key(const Command& command) {
    std::string key = lock_marks_prefix(command.keyspace).str().append(lock_in(command.fence));
    if (MUTANT(kv_mark_for_each_key) && command.first_key()) key += command.first_key()->view();
    return Bytes::copy(key);
}

Bytes era_key(KeyspaceId keyspace) { return Bytes::copy(marks_prefix(keyspace).str() + 'e'); }

std::optional<Reply> judge_fence(const Bytes& fence, const Marks& marks, uint64_t era) {
    const std::string_view token = token_in(fence);
    for (const Bytes* mark : {&marks.of_lock, &marks.of_era})
        if (is_token(mark->view())) era = std::max(era, era_of(mark->view()));
    if (era_of(token) != era) return Reply::error(era_of(token) < era ? kEarlierEra : kUnknownEra);
    if (token < marks.of_lock.view() && !MUTANT(kv_lower_token_accepted))
        return Reply::error(kFenced);
    return std::nullopt;
}

MarkWrites raise_mark(const Command& command, const Marks& marks) {
    const std::string_view token = token_in(command.fence);
    const uint64_t era = era_of(token);
    MarkWrites raised;
    raised.drops_all = is_token(marks.of_era.view()) && era_of(marks.of_era.view()) < era;
    if (raised.drops_all) raised.writes = begin_marks(command.keyspace, era);
    if (is_era_notice(command) || token <= marks.of_lock.view()) return raised;
    if (marks.of_era.empty())
        raised.writes.push_back({era_key(command.keyspace), Bytes::copy(token_of(era, 0))});
    const Write& mark = raised.writes.emplace_back(mark_key(command), Bytes::copy(token));
    if (raised.drops_all || marks.of_lock.empty())
        raised.added_bytes = static_cast<int64_t>(mark.key.size() + mark.record.size());
    return raised;
}

std::vector<Write> begin_marks(KeyspaceId keyspace, uint64_t era) {
    const Bytes all = marks_prefix(keyspace);
    return {{all, {}, after_prefix(all)}, {era_key(keyspace), Bytes::copy(token_of(era, 0))}};
}

bool is_era_notice(const Command& command) { return command.fence.size() == kTokenBytes; }

Command era_notice(uint64_t era) {
    return {.op = Op::Exists,
            .keys = {Bytes::literal("(era)")},
            .fence = Bytes::copy(token_of(era, 0))};
}

}  // namespace asterias::kv
