#include "edge/shared/records/records.h"

#include <algorithm>
#include <cstring>

#include "proto/resp/arguments.h"

namespace asterias::edge {

namespace {

constexpr size_t kArgumentsMax = 32;       // of an entry, as in Redis
constexpr size_t kArgumentBytesMax = 128;  // of one
constexpr std::string_view kRecordsRedacted = "(redacted)";

// Of CONFIG SET: a name that Redis, or who mistypes it, may mean a password by.
bool names_secret(std::string_view name) {
    std::string lower(name.substr(0, kArgumentBytesMax));
    for (char& c : lower)
        if (c >= 'A' && c <= 'Z') c = static_cast<char>(c + 32);
    for (const char* word : {"auth", "pass", "user", "key", "token"})
        if (lower.find(word) != lower.npos) return true;
    return false;
}

bool may_have_secrets(const resp::CommandSpec& spec) {
    return spec.by != resp::CommandClass::Keyed || spec.id == resp::CommandId::JobRun ||
           spec.id == resp::CommandId::JobCron;
}

char* put_number(char* to, size_t number) {
    const auto n = static_cast<uint32_t>(std::min<size_t>(number, UINT32_MAX));
    std::memcpy(to, &n, sizeof n);
    return to + sizeof n;
}

class Reader {
public:
    explicit Reader(std::string_view text) : rest_(text) {}
    bool more() const { return !rest_.empty(); }
    size_t number() {
        uint32_t n = 0;
        std::memcpy(&n, rest_.data(), sizeof n);
        rest_.remove_prefix(sizeof n);
        return n;
    }
    std::string_view text(size_t bytes) {
        const auto found = rest_.substr(0, bytes);
        rest_.remove_prefix(bytes);
        return found;
    }

private:
    std::string_view rest_;
};

}  // namespace

Secrets::Secrets(const resp::CommandSpec& spec, const resp::Request& request) {
    using resp::CommandId;
    if (!may_have_secrets(spec)) return;
    if (spec.id == CommandId::Auth) {
        from_ = 1;
    } else if (spec.id == CommandId::AclSetUser || spec.id == CommandId::AclDryRun ||
               spec.id == CommandId::JobRun || spec.id == CommandId::JobCron) {
        from_ = 2;
    } else if (spec.id == CommandId::Hello) {
        look_at_hello(request);
    } else if (spec.wraps_command()) {
        size_t at = 0;  // of the innermost command
        for (const resp::CommandSpec* one = &spec; one && one->wraps_command();) {
            at += one->wrapped_at();
            if (at >= request.size()) return;
            one = resp::find_command(request[at].view());
        }
        for (const char* name : {"auth", "hello", "acl", "job.run", "job.cron"})
            if (resp::equals_ignoring_case(name, request[at].view())) from_ = at + 1;
    }
}

void Secrets::look_at_hello(const resp::Request& request) {
    for (size_t i = 2; i < request.size(); i += 2) {
        if (resp::equals_ignoring_case("setname", request[i].view())) continue;
        if (!resp::equals_ignoring_case("auth", request[i].view())) {
            from_ = i;
            return;
        }
        of_hello_.insert(of_hello_.end(), {i + 1, i + 2});
        ++i;
    }
}

// The number of all arguments; of each that is kept its length and the beginning.
static void append_words(std::string& out, std::span<const Bytes> kept, size_t all) {
    const size_t before = out.size();
    const size_t most = sizeof(uint32_t) + kept.size() * (sizeof(uint32_t) + kArgumentBytesMax);
    out.resize_and_overwrite(before + most, [=](char* begin, size_t) {
        char* to = put_number(begin + before, all);
        for (const Bytes& word : kept) {
            const std::string_view text = word.view();
            to = put_number(to, text.size());
            to += text.copy(to, kArgumentBytesMax);
        }
        return static_cast<size_t>(to - begin);
    });
}

[[gnu::noinline]] static void append_redacted(std::string& out, const resp::CommandSpec& spec,
                                              const resp::Request& request, size_t kept) {
    const Secrets secrets(spec, request);
    resp::Request shown;
    for (size_t i = 0; i < kept; ++i) {
        const bool value = spec.id == resp::CommandId::ConfigSet && i >= 3 && i % 2 == 1;
        const bool hidden = secrets.covers(i) || (value && names_secret(request[i - 1].view()));
        shown.push_back(Bytes::literal(hidden ? kRecordsRedacted : request[i].view()));
    }
    append_words(out, shown.arguments(), request.size());
}

void append_note(std::string& out, const resp::CommandSpec& spec, const resp::Request& request) {
    const size_t kept = request.size() <= kArgumentsMax ? request.size() : kArgumentsMax - 1;
    if (may_have_secrets(spec)) return append_redacted(out, spec, request, kept);
    append_words(out, request.arguments().first(kept), request.size());
}

std::string note_of(const resp::CommandSpec& spec, const resp::Request& request) {
    std::string note;
    append_note(note, spec, request);
    return note;
}

std::vector<std::string> arguments_of(std::string_view note) {
    std::vector<std::string> shown;
    if (note.empty()) return shown;
    Reader in(note);
    const size_t count = in.number();
    while (in.more()) {
        const size_t bytes = in.number();
        std::string text(in.text(std::min(bytes, kArgumentBytesMax)));
        if (bytes > kArgumentBytesMax)
            text += "... (" + std::to_string(bytes - kArgumentBytesMax) + " more bytes)";
        shown.push_back(std::move(text));
    }
    if (count > kArgumentsMax)
        shown.push_back("... (" + std::to_string(count - shown.size()) + " more arguments)");
    return shown;
}

uint64_t CommandSums::quantile_micros(double q) const {
    const auto wanted = static_cast<double>(calls) * q;
    uint64_t seen = 0;
    for (size_t i = 0; i < buckets.size(); ++i) {
        seen += buckets[i];
        if (seen > 0 && static_cast<double>(seen) >= wanted) return uint64_t{1} << i;
    }
    return 0;
}

Figures& Records::add_door() { return doors_.emplace_back(); }

CommandSums Records::ever(resp::CommandId id) const {
    CommandSums sums;
    for (const Figures& door : doors_) {
        const CommandFigures& one = door[static_cast<size_t>(id)];
        for (size_t i = 0; i < sums.buckets.size(); ++i) {
            sums.buckets[i] += one.buckets[i].value();
            sums.calls += one.buckets[i].value();
        }
        sums.micros += one.micros.value();
        sums.rejected += one.rejected.value();
        sums.failed += one.failed.value();
    }
    return sums;
}

CommandSums Records::sums(resp::CommandId id) const {
    CommandSums sums = ever(id);
    if (base_.empty()) return sums;
    const CommandSums& base = base_[static_cast<size_t>(id)];
    for (size_t i = 0; i < sums.buckets.size(); ++i)
        sums.buckets[i] -= base.buckets[i];
    sums.calls -= base.calls;
    sums.micros -= base.micros;
    sums.rejected -= base.rejected;
    sums.failed -= base.failed;
    return sums;
}

void Records::note_error(std::string_view text) {
    ++errors_;
    const std::string_view code = text.substr(0, text.find(' '));
    const auto it = codes_.find(code);
    if (it != codes_.end())
        ++it->second;
    else if (codes_.size() < kErrorCodesMax)
        codes_.emplace(code.substr(0, kArgumentBytesMax), 1);
}

uint64_t& Records::base(std::string_view counter) { return counters_[std::string(counter)]; }

uint64_t Records::base(std::string_view counter) const {
    const auto it = counters_.find(counter);
    return it == counters_.end() ? 0 : it->second;
}

void Records::reset() {
    base_.clear();
    for (const auto& spec : resp::command_table())
        base_.push_back(ever(spec.id));
    errors_ = 0;
    codes_.clear();
}

void Records::add_slow(SlowCommand command, size_t max_len) {
    command.id = next_slow_++;
    slow_.push_front(std::move(command));
    trim_slow(max_len);
}

void Records::trim_slow(size_t max_len) {
    if (slow_.size() > max_len) slow_.resize(max_len);
}

void Records::add_event(std::string_view event, int64_t seconds, uint64_t millis) {
    LatencyEvent& e = events_[std::string(event)];
    e.longest = std::max(e.longest, millis);
    if (!e.samples.empty() && e.samples.back().seconds == seconds) {
        e.samples.back().millis = std::max(e.samples.back().millis, millis);
        return;
    }
    e.samples.push_back({seconds, millis});
    if (e.samples.size() > LatencyEvent::kSamplesMax) e.samples.pop_front();
}

}  // namespace asterias::edge
