#include "facet/ap/writes.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/mutant.h"
#include "core/store/command.h"
#include "facet/ap/pages.h"
#include "facet/ap/rules.h"

namespace asterias::ap {
namespace {

using kv::Reply;
// A command's reply, or nullopt if the command had to stop early. Report::stop then says why.
using Result = std::optional<Reply>;

constexpr std::string_view kBadContext =
    "ERR this is no context of this key. Pass on the first item of ASTERIAS.SIBLINGS as it is";
constexpr std::string_view kTooManySiblings =
    "ERR this string has 64 concurrent values (ap-siblings-max), or 4194304 bytes of them "
    "(ap-sibling-bytes-max). Read them with ASTERIAS.SIBLINGS, and write with that context";

struct Amount {
    int64_t whole = 0;
    double real = 0;
    bool is_real = false;

    uint64_t weight() const {
        constexpr double kMost = 0x1p62;
        const double size =
            is_real ? std::ceil(std::abs(real)) : std::abs(static_cast<double>(whole));
        return static_cast<uint64_t>(std::min(size, kMost));
    }
};

std::optional<double> parse_real(const Bytes& text) {
    long double number = 0;
    if (!kv::parse_float(text.view(), number)) return std::nullopt;
    const auto real = static_cast<double>(number);
    return std::isinf(real) && !std::isinf(number) ? std::nullopt : std::optional(real);
}

Reply arity_error(const kv::Command& command) {
    return kv::error_of("ERR wrong number of arguments for '" + std::string(name_of(command)) +
                        "' command");
}

class Writer {
public:
    Writer(Copy& copy, Key& key, const Order& order, Report& report)
        : copy_(copy),
          key_(key),
          rules_(order.rules),
          is_minority_(order.is_minority),
          report_(report),
          from_(order.from) {}

    Result run(const kv::Command& command) {
        if (rules_.writes_max && copy_.head.unsynced >= rules_.writes_max) {
            report_.unsynced =
                unsynced_cells(copy_, Mask::of([](size_t) { return true; }), {}).items;
            copy_.spend(2 * kPageCells, 0);  // so later requests do not list these cells again
            return stop(Stop::Unsynced);
        }
        if (!rules_.has_read && judges_whole_key(command) && !MUTANT(ap_part_judges_key))
            return stop(Stop::Unread);
        if (key_.is_expired() && !key_.is_revived() && removes(command) &&
            command.op != kv::Op::Del)
            return Reply::number(0);
        if (key_.is_expired() && !expire()) return stop(Stop::More);
        const bool was_empty = key_.kind() == Kind::None;
        if (was_empty && key_.has_deadline() && from_.empty()) {
            // Either concurrent removals have left only the deadline, or it arrived before the
            // elements. A minority cannot tell which, and assumes the more common second case.
            if (!is_minority_ || kind_written_by(command) == Kind::String)
                mark_deleted();
            else if (removes(command))
                return Reply::number(0);
        }
        Result reply = command.op == kv::Op::Call ? on_elements(command) : on_key(command);
        // Without a read, the last element of this copy may not be the last one of the key.
        const bool is_certain =
            command.op != kv::Op::Call || rules_.has_read || key_.has_deadline();
        if (!was_empty && key_.kind() == Kind::None && is_certain) mark_deleted();
        if (was_empty && key_.kind() != Kind::None && command.op != kv::Op::Set) mark_created();
        if (reply) from_ = {};
        return reply;
    }

private:
    bool judges_whole_key(const kv::Command& command) {
        const Kind kind = key_.kind(), wanted = kind_written_by(command);
        if (kind != Kind::None && wanted != Kind::None && kind != wanted) return true;
        if (command.op == kv::Op::Set) {
            if (command.flags & kv::flag::kKeepTtl) return true;
            // SET replaces the string and its deadline, whether or not the deadline has passed.
            if (kind == Kind::String && !rules_.keeps_siblings) return false;
        }
        return key_.has_deadline() &&
               (key_.is_expired() || kind == Kind::None || may_leave_nothing(command));
    }

    // True if the command may empty the key. Requires: the key has a value of the command's type.
    bool may_leave_nothing(const kv::Command& command) {
        if (command.op == kv::Op::Del) return !rules_.context.empty();
        if (command.op != kv::Op::Call || !removes(command)) return false;
        const Kind kind = key_.kind();
        const auto has_value = [&](const Bytes& element) {
            return key_.open(cell_id(key_.id(), kind, element.view())).had_value;
        };
        return key_.count(kind) <= command.values.size() &&
               std::cmp_less_equal(key_.count(kind),
                                   std::ranges::count_if(command.values, has_value));
    }

    Result stop(Stop why, Bytes next = {}) {
        report_.stop = why;
        report_.next = std::move(next);
        return std::nullopt;
    }

    crdt::Actor actor(Key::Open& open) {
        if (MUTANT(ap_epoch_survives_drop)) open.own.epoch = copy_.context().group.value;
        if (!open.own.epoch) open.own.epoch = copy_.draw();
        return {{}, open.own.epoch};
    }

    // Returns a time later than that of all remaining siblings, so that reads show the new value.
    HybridTime label(const Cell& cell) const {
        return std::max(copy_.context().commit_time, cell.versions.latest().next());
    }

    void add_version(Key::Open& open, std::string value, const crdt::VectorClock& context = {}) {
        open.cell.versions.write(actor(open), context, {std::move(value), label(open.cell), {}});
    }

    HybridTime deadline_label(const Cell& head) const {
        return std::max({copy_.context().commit_time, head.written(), key_.record().written});
    }

    void put_deadline(Key::Open& head, int64_t at_ms) {
        head.cell.deadline.siblings.clear();
        if (at_ms)
            head.cell.deadline.write(actor(head), {},
                                     {std::to_string(at_ms), deadline_label(head.cell), {}});
    }

    void set_deadline(int64_t at_ms) {
        Key::Open head = key_.open(key_.id());
        put_deadline(head, at_ms);
        if (!at_ms) key_.mark_no_deadline(head, actor(head), deadline_label(head.cell));
        key_.save(head, rules_.is_tracked);
    }

    // The mark is no unsynchronised write of its own, because a head travels with its elements.
    void mark_deleted(HybridTime label = {}) {
        Key::Open head = key_.open(key_.id());
        const bool had_deadline = head.cell.has_deadline();
        head.cell.deadline.siblings.clear();
        key_.mark_no_deadline(head, actor(head), label);
        key_.save(head, rules_.is_tracked && had_deadline);
    }

    // This copy may have missed an earlier creation. A deadline that was set after that one has
    // replaced the dot of the mark, so the new label has no effect on it.
    void mark_created() {
        if (key_.record().head.state.empty()) return;
        Key::Open head = key_.open(key_.id());
        for (auto& [dot, version] : head.cell.deadline.siblings)
            if (*version.value == kNoDeadline && !version.written)
                version.written = copy_.context().commit_time;
        key_.save(head);
    }

    // The deadline that has passed still wins over earlier ones that have yet to arrive.
    bool expire() {
        const HybridTime label = key_.open(key_.id()).cell.deadline.latest();
        if (!key_.expire()) return false;
        mark_deleted(label);
        return true;
    }

    std::optional<Reply> type_error(Kind kind) const {
        if (key_.kind() == Kind::None || key_.kind() == kind) return std::nullopt;
        return Reply::error(kv::kWrongType);
    }

    bool deadline_of(const kv::Command& command, int64_t& at_ms) const {
        at_ms = command.number;
        return !(command.flags & kv::flag::kRelative) ||
               !__builtin_add_overflow(at_ms, copy_.context().now_ms, &at_ms);
    }

    Result on_key(const kv::Command& command) {
        switch (command.op) {
            case kv::Op::Set:
                return set(command);
            case kv::Op::Del:
                return rules_.context.empty() ? remove_key() : remove_versions();
            case kv::Op::IncrBy:
                return increment(Kind::String, {}, {.whole = command.number});
            case kv::Op::IncrByFloat:
                return increment_by_real(Kind::String, {}, command.values[0]);
            case kv::Op::ExpireAt: {
                int64_t at_ms = 0;
                if (!deadline_of(command, at_ms)) return kv::invalid_expire(command);
                if (at_ms <= copy_.context().now_ms) return remove_key();
                if (key_.kind() == Kind::None) return Reply::number(0);
                set_deadline(at_ms);
                return Reply::number(1);
            }
            default: {
                CHECK(command.op == kv::Op::Persist, "all other writes are refused");
                if (key_.kind() == Kind::None) return Reply::number(0);
                const bool had = key_.open(key_.id()).cell.deadline_ms() != 0;
                set_deadline(0);
                return Reply::number(had);
            }
        }
    }

    Result remove_key() {
        if (key_.kind() == Kind::None && from_.empty()) return Reply::number(0);
        if (auto next = key_.remove_all(from_, rules_.is_tracked)) return stop(Stop::More, *next);
        return Reply::number(1);
    }

    static void forget(Cell& cell, const crdt::VectorClock& context) {
        std::erase_if(cell.versions.siblings,
                      [&context](const auto& sibling) { return context.contains(sibling.first); });
        cell.versions.seen.merge(context);
        cell.removed = cell.added;
    }

    Result remove_versions() {
        const auto context = parse_context(key_.id(), rules_.context.view());
        if (!context) return Reply::error(kBadContext);
        if (auto error = type_error(Kind::String)) return error;
        Key::Open head = key_.open(key_.id());
        forget(head.cell, *context);
        return Reply::number(key_.save(head, rules_.is_tracked) && head.had_value);
    }

    Result set(const kv::Command& command) {
        int64_t at_ms = 0;
        if (command.flags & kv::flag::kExpire && (!deadline_of(command, at_ms) || at_ms <= 0))
            return kv::invalid_expire(command);
        Key::Open head = key_.open(key_.id());
        if (command.flags & kv::flag::kKeepTtl && key_.kind() != Kind::None)
            at_ms = head.cell.deadline_ms();
        auto& siblings = head.cell.versions.siblings;
        if (!rules_.context.empty()) {
            const auto context = parse_context(key_.id(), rules_.context.view());
            if (!context) return Reply::error(kBadContext);
            forget(head.cell, *context);
        } else if (rules_.keeps_siblings && !siblings.empty()) {
            siblings.erase(latest_of(head.cell.versions));
            head.cell.removed = head.cell.added;
        } else {
            head.cell.remove_value();
        }
        size_t bytes = 0;
        for (const auto& [dot, version] : siblings)
            bytes += version.value->size();
        if (!rules_.context.empty() &&
            (siblings.size() >= kSiblingsMax || bytes >= kSiblingBytesMax))
            return Reply::error(kTooManySiblings);
        if (auto next = key_.remove_elements(from_, rules_.is_tracked))
            return stop(Stop::More, *next);
        add_version(head, command.values[0].str());
        put_deadline(head, at_ms);
        key_.save(head, rules_.is_tracked);
        return Reply::ok();
    }

    Result increment_by_real(Kind kind, const Bytes& element, const Bytes& text) {
        const auto real = parse_real(text);
        if (!real) return Reply::error(kv::kNotFloat);
        if (std::isinf(*real)) return Reply::error(kv::kNoNumber);
        return increment(kind, element, {.real = *real, .is_real = true});
    }

    static std::optional<Reply> number_error(Kind kind, const Cell& cell, Amount amount) {
        const Bytes value = Bytes::copy(cell.has_value() ? cell.value(kind) : "0");
        if (!amount.is_real) {
            int64_t whole = 0;
            if (!kv::parse_integer(value.view(), whole))
                return Reply::error(kind == Kind::Hash ? "ERR hash value is not an integer"
                                                       : kv::kNotInteger);
            if (!__builtin_add_overflow(whole, amount.whole, &whole)) return std::nullopt;
            return Reply::error(kv::kOverflow);
        }
        const auto real = parse_real(value);
        if (!real)
            return Reply::error(kind == Kind::Hash ? "ERR hash value is not a float"
                                                   : kv::kNotFloat);
        if (kind == Kind::SortedSet || std::isfinite(*real + amount.real)) return std::nullopt;
        return Reply::error(kv::kNoNumber);
    }

    Result increment(Kind kind, const Bytes& element, Amount amount) {
        if (auto error = type_error(kind)) return error;
        if (kv::is_too_long(element)) return Reply::error(kv::kNameTooLong);
        Key::Open open =
            key_.open(kind == Kind::String ? key_.id() : cell_id(key_.id(), kind, element.view()));
        if (auto error = number_error(kind, open.cell, amount)) return error;
        if (const auto& most = rules_.weight_max) {
            const uint64_t weight = open.own.weight + amount.weight();
            if (weight > *most && (open.own.weight > 0 || !rules_.reaches_all)) {
                if (open.own.weight > 0) add_cell(key_, open.id, report_.unsynced);
                return stop(Stop::Unsynced);
            }
            report_.needs_all |= weight > *most;
            open.own.weight = weight;
        }
        open.cell.added.restart_real(actor(open), open.cell.removed);
        const crdt::Counter own = open.cell.added.add(actor(open), amount.whole, amount.real,
                                                      copy_.context().commit_time);
        if (!std::isfinite(own.since({}).real)) return Reply::error(kv::kNoNumber);
        key_.save(open, rules_.is_tracked);
        const Bytes value = Bytes::copy(open.cell.value(kind));
        if (kind == Kind::SortedSet) return Reply{Reply::Kind::Double, 0, value, {}};
        int64_t whole = 0;
        return !amount.is_real && kv::parse_integer(value.view(), whole) ? Reply::number(whole)
                                                                         : Reply::bulk(value);
    }

    Result on_elements(const kv::Command& command) {
        const std::string_view name = name_of(command);
        const std::span<const Bytes> words = command.values;
        if (name == "zadd") return add_scores(command);
        if (name == "hincrbyfloat" && words.size() == 2)
            return increment_by_real(Kind::Hash, words[0], words[1]);
        if (name == "zincrby" && words.size() == 2)
            return increment_by_real(Kind::SortedSet, words[1], words[0]);
        if (name == "hincrby" && words.size() == 2) {
            int64_t whole = 0;
            if (!kv::parse_integer(words[1].view(), whole)) return Reply::error(kv::kNotInteger);
            return increment(Kind::Hash, words[0], {.whole = whole});
        }
        const Kind kind = kind_written_by(command);
        if (removes(command)) return remove_elements(kind, words);
        const size_t step = kind == Kind::Hash ? 2 : 1;
        if (name.contains("incr") || words.empty() || words.size() % step != 0)
            return arity_error(command);
        if (auto error = type_error(kind)) return error;
        for (size_t i = 0; i < words.size(); i += step)
            if (kv::is_too_long(words[i])) return Reply::error(kv::kNameTooLong);
        int64_t added = 0;
        for (size_t i = 0; i < words.size(); i += step) {
            Key::Open open = key_.open(cell_id(key_.id(), kind, words[i].view()));
            added += !open.had_value;
            replace(open, kind == Kind::Hash ? words[i + 1].str() : "");
        }
        return name == "hmset" ? Reply::ok() : Reply::number(added);
    }

    void replace(Key::Open& open, std::string value) {
        open.cell.remove_value();
        add_version(open, std::move(value));
        key_.save(open, rules_.is_tracked);
    }

    Result remove_elements(Kind kind, std::span<const Bytes> elements) {
        if (auto error = type_error(kind)) return error;
        int64_t removed = 0;
        for (const Bytes& element : elements) {
            Key::Open open = key_.open(cell_id(key_.id(), kind, element.view()));
            open.cell.remove_value();
            removed += key_.save(open, rules_.is_tracked);
        }
        return Reply::number(removed);
    }

    Result add_scores(const kv::Command& command) {
        const ScoreOptions options = score_options(command);
        const auto words = std::span(command.values).subspan(options.words);
        if (words.empty() || words.size() % 2 != 0) return Reply::error(kv::kSyntaxError);
        if (options.greater && options.less)
            return Reply::error(
                "ERR GT, LT, and/or NX options at the same time are not compatible");
        if (options.adds && words.size() > 2)
            return Reply::error("ERR INCR option supports a single increment-element pair");
        if (options.adds) return increment_by_real(Kind::SortedSet, words[1], words[0]);
        std::vector<double> scores;
        for (size_t i = 0; i < words.size(); i += 2) {
            const auto score = parse_real(words[i]);
            if (!score) return Reply::error(kv::kNotFloat);
            if (kv::is_too_long(words[i + 1])) return Reply::error(kv::kNameTooLong);
            scores.push_back(*score);
        }
        if (auto error = type_error(Kind::SortedSet)) return error;
        const ScoreRule rule = options.greater ? ScoreRule::Highest
                               : options.less  ? ScoreRule::Lowest
                                               : ScoreRule::Latest;
        int64_t counted = 0;
        for (size_t i = 0; i < scores.size(); ++i) {
            Key::Open open =
                key_.open(cell_id(key_.id(), Kind::SortedSet, words[2 * i + 1].view()));
            const auto old = open.had_value
                                 ? parse_real(Bytes::copy(open.cell.value(Kind::SortedSet)))
                                 : std::nullopt;
            if (old &&
                ((options.greater && scores[i] <= *old) || (options.less && scores[i] >= *old)))
                continue;
            counted += !old || (options.changed && *old != scores[i]);
            replace(open, Reply::real(scores[i]).text.str() + static_cast<char>(rule));
        }
        return Reply::number(counted);
    }

    Copy& copy_;
    Key& key_;
    const Rules& rules_;
    const bool is_minority_;
    Report& report_;
    Bytes from_;  // the cursor at which the first command resumes
};

}  // namespace

Report write(Copy& copy, const Order& order, const std::vector<kv::Command>& commands) {
    Report report;
    const kv::Command& first = main_of(commands.front());
    Key key(copy, key_id(first.database, first.keys[0].view()));
    Writer writer(copy, key, order, report);
    for (const kv::Command& command : commands) {
        // Stop at the limit on unsynchronised writes. They can be listed only after key.finish().
        const bool is_bound =
            order.rules.writes_max && copy.head.unsynced >= order.rules.writes_max;
        if (!report.replies.empty() && (is_bound || !copy.has_budget())) {
            report.stop = Stop::More;
            break;
        }
        Result reply = writer.run(main_of(command));
        if (!reply) break;
        if (command.op == kv::Op::Batch)
            reply = Reply{Reply::Kind::Array, 0, {}, {std::move(*reply), key.version()}};
        report.replies.push_back(encode(*reply));
    }
    report.items = key.changes();
    key.finish();
    return report;
}

}  // namespace asterias::ap
