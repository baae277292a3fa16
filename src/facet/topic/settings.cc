#include "facet/topic/settings.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <optional>

#include "base/check.h"
#include "base/text.h"
#include "proto/records/batch.h"

namespace asterias::topic {
namespace {

enum class Form : uint8_t { Time, Size, Count, Ratio, Words };

struct Rule {
    SettingRow row;
    Form form;
    int64_t least = 0, most = INT64_MAX;
    std::string_view words{};  // with a space behind each
};

constexpr std::string_view kNever = "9223372036854775807";
constexpr Rule kRules[] = {
    {{"cleanup.policy", "delete", "Old records are deleted, or compacted by key, or both."},
     Form::Words,
     0,
     0,
     "delete compact compact,delete delete,compact "},
    {{"compression.type", "producer", "A batch keeps the codec of its producer."},
     Form::Words,
     0,
     0,
     "producer "},
    {{"delete.retention.ms", "86400000",
      "Compaction keeps a record without a value at least so long."},
     Form::Time},
    {{"flush.messages", "1", "Every record is on disk when it is acknowledged.", false},
     Form::Count},
    {{"flush.ms", "0", "Every record is on disk when it is acknowledged.", false}, Form::Time},
    {{"max.compaction.lag.ms", kNever,
      "Compaction removes a replaced record after about this time."},
     Form::Time,
     1},
    {{"max.message.bytes", "1048588", "The size of the largest batch, as it is sent."},
     Form::Size,
     0,
     records::kBatchBytesMax},
    {{"message.timestamp.type", "CreateTime",
      "The time of a record is its producer's, or that of the append."},
     Form::Words,
     0,
     0,
     "CreateTime LogAppendTime "},
    {{"min.cleanable.dirty.ratio", "0.5",
      "Compaction begins when this share of the records is replaced."},
     Form::Ratio},
    {{"min.compaction.lag.ms", "0", "Compaction leaves younger records alone."}, Form::Time},
    {{"min.insync.replicas", "1", "Every record is on a majority of the copies.", false},
     Form::Count,
     1},
    {{"retention.bytes", "-1", "A partition keeps so many bytes, or all if it is -1."},
     Form::Size,
     -1},
    {{"retention.ms", "604800000",
      "A record stays so long after its append, or for ever if it is -1."},
     Form::Time,
     -1},
    {{"segment.bytes", "1073741824", "There are no segments; retention deletes single batches.",
      false},
     Form::Size,
     1},
    {{"segment.ms", "604800000",
      "It bounds the wait for compaction, as max.compaction.lag.ms does."},
     Form::Time,
     1},
    {{"unclean.leader.election.enable", "false", "A copy that lacks records never leads."},
     Form::Words,
     0,
     0,
     "false "},
};
constexpr auto kSettingRows = [] {
    std::array<SettingRow, std::size(kRules)> rows{};
    std::ranges::transform(kRules, rows.begin(), &Rule::row);
    return rows;
}();

struct Unit {
    Form form;
    std::string_view name;
    int64_t factor;
};
constexpr Unit kUnits[] = {
    {Form::Time, "ms", 1},
    {Form::Time, "s", 1000},
    {Form::Time, "m", 60'000},
    {Form::Time, "min", 60'000},
    {Form::Time, "h", 3'600'000},
    {Form::Time, "d", 86'400'000},
    {Form::Size, "b", 1},
    {Form::Size, "kb", 1000},
    {Form::Size, "mb", 1'000'000},
    {Form::Size, "gb", 1'000'000'000},
    {Form::Size, "tb", 1'000'000'000'000},
    {Form::Size, "kib", 1 << 10},
    {Form::Size, "mib", 1 << 20},
    {Form::Size, "gib", 1 << 30},
    {Form::Size, "tib", int64_t{1} << 40},
};

// In lower case, without white space.
std::string folded(std::string_view text) {
    std::string out;
    for (const char letter : text)
        if (const auto byte = static_cast<uint8_t>(letter); !std::isspace(byte))
            out += static_cast<char>(std::tolower(byte));
    return out;
}

std::string in_quotes(std::string_view text) {
    return "'" + without_controls(text.substr(0, 80)) + "'";
}

Result<const Rule*> rule_of(std::string_view name) {
    const std::string wanted = folded(name);
    for (const Rule& rule : kRules)
        if (rule.row.name == wanted) return &rule;
    std::string text = "a topic has no setting " + in_quotes(name) + "; it has";
    for (const Rule& rule : kRules)
        text.append(&rule == kRules ? " " : ", ").append(rule.row.name);
    return fail(Errc::InvalidArgument, std::move(text));
}

std::optional<int64_t> amount_in(std::string_view text, Form form) {
    int64_t number = 0;
    const auto [end, error] = std::from_chars(text.begin(), text.end(), number);
    if (error != std::errc()) return std::nullopt;
    if (end == text.end()) return number;
    for (const Unit& unit : kUnits)
        if (unit.form == form && unit.name == std::string_view(end, text.end()) && number >= 0 &&
            number <= INT64_MAX / unit.factor)
            return number * unit.factor;
    return std::nullopt;
}

// A number from 0 to 1, in thousandths.
std::optional<int64_t> ratio_in(std::string_view text) {
    double ratio = 0;
    const auto [end, error] = std::from_chars(text.begin(), text.end(), ratio);
    if (error != std::errc() || end != text.end() || !(ratio >= 0 && ratio <= 1) ||
        text.size() > 32)
        return std::nullopt;
    return static_cast<int64_t>(ratio * 1000);
}

// Errors: InvalidArgument, whose context says what the setting takes.
Result<std::string> stored_form(const Rule& rule, const std::string& text) {
    if (rule.form == Form::Ratio) {
        if (ratio_in(text)) return text;
        return fail(Errc::InvalidArgument, "a number from 0 to 1");
    }
    if (rule.form == Form::Words) {
        std::string all;
        for (std::string_view rest = rule.words; !rest.empty();) {
            const std::string_view word = rest.substr(0, rest.find(' '));
            if (folded(word) == text) return std::string(word);
            all += (all.empty() ? "" : " or ") + in_quotes(word);
            rest.remove_prefix(word.size() + 1);
        }
        return fail(Errc::InvalidArgument, std::move(all));
    }
    const auto amount = amount_in(text, rule.form);
    if (amount && *amount >= rule.least && *amount <= rule.most) return std::to_string(*amount);
    std::string takes = "a whole number from " + std::to_string(rule.least);
    if (rule.most < INT64_MAX) takes += " to " + std::to_string(rule.most);
    if (rule.form == Form::Time) takes += " (milliseconds, or with the unit s, m, h or d)";
    if (rule.form == Form::Size) takes += " (bytes, or with a unit such as KiB, MiB or GB)";
    return fail(Errc::InvalidArgument, std::move(takes));
}

}  // namespace

Result<> check_name(std::string_view name) {
    const auto is_allowed = [](char letter) {
        return std::isalnum(static_cast<uint8_t>(letter)) ||
               std::string_view("._-").contains(letter);
    };
    if (name.empty() || name.size() > kNameBytesMax || name == "." || name == ".." ||
        !std::ranges::all_of(name, is_allowed))
        return fail(Errc::InvalidArgument,
                    in_quotes(name) +
                        " is no name of a topic: a name has 1 to 249 ASCII letters, "
                        "digits, '.', '_' and '-' (topic-name-bytes-max), and is not '.' or '..'");
    return {};
}

std::span<const SettingRow> setting_rows() { return kSettingRows; }

Result<> set(Settings& settings, std::string_view name, std::string_view value) {
    const Rule& rule = *TRY(rule_of(name));
    const std::string own_name(rule.row.name);
    auto stored = stored_form(rule, folded(value));
    if (!stored)
        return fail(Errc::InvalidArgument,
                    own_name + " takes " + stored.error().context + ", not " + in_quotes(value));
    auto at = std::ranges::lower_bound(settings, own_name, {}, &Setting::name);
    if (at == settings.end() || at->name != own_name) at = settings.insert(at, {own_name});
    at->value = std::move(*stored);
    return {};
}

Result<> unset(Settings& settings, std::string_view name) {
    const Rule& rule = *TRY(rule_of(name));
    std::erase_if(settings, [&rule](const Setting& one) { return one.name == rule.row.name; });
    return {};
}

std::string_view value_of(const Settings& settings, std::string_view name) {
    if (const auto given = std::ranges::find(settings, name, &Setting::name);
        given != settings.end())
        return given->value;
    const auto* const row = std::ranges::find(kSettingRows, name, &SettingRow::name);
    CHECK(row != kSettingRows.end(), "the caller names a setting");
    return row->default_value;
}

Policy policy_of(const Settings& settings) {
    // Times are cut, so that they can be added to a clock.
    const auto number = [&settings](std::string_view name) {
        return std::min(amount_in(value_of(settings, name), Form::Count).value_or(-1),
                        INT64_MAX / 4);
    };
    const std::string_view cleanup = value_of(settings, "cleanup.policy");
    return {
        .deletes = cleanup.contains("delete"),
        .compacts = cleanup.contains("compact"),
        .stamps_append_time = value_of(settings, "message.timestamp.type") == "LogAppendTime",
        .retention_ms = number("retention.ms"),
        .retention_bytes = number("retention.bytes"),
        .batch_bytes_max = number("max.message.bytes"),
        .compaction_lag_ms_min = number("min.compaction.lag.ms"),
        .compaction_lag_ms_max = std::min(number("max.compaction.lag.ms"), number("segment.ms")),
        .tombstone_ms = number("delete.retention.ms"),
        .dirty_per_mille = ratio_in(value_of(settings, "min.cleanable.dirty.ratio")).value_or(0)};
}

}  // namespace asterias::topic
