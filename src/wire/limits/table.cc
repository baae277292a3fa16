// No file of this module may include a limits.def directly, as `#pragma once` would hide its rows.
#include "wire/limits/table.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/limits.h"

namespace asterias::limits {
namespace {

struct Section {
    int rank;
    std::string_view id, heading, note;
};

// One array holds both limits and sections, because each limits.def can be included only once.
struct Row {
    Limit limit{};
    Section section{};
};

constexpr uint64_t amount_of(uint64_t value) { return value; }
constexpr uint64_t amount_of(Duration value) { return value / milliseconds(1); }

#undef LIMIT
#undef TOOL_LIMIT
#undef SETTING_LIMIT
#undef OTHER_LIMIT
#undef SECTION
#define ROW(name, source, unit, value, section, ...) \
    {{name, Limit::Source::source, Unit::unit, amount_of(value), #section, __VA_ARGS__}},
#define LIMIT(name, space, constant, value, unit, ...) ROW(name, Constant, unit, value, __VA_ARGS__)
#define TOOL_LIMIT(name, space, constant, value, unit, ...) \
    ROW(name, ToolConstant, unit, value, __VA_ARGS__)
#define SETTING_LIMIT(name, unit, ...) ROW(name, Setting, unit, 0, __VA_ARGS__)
#define OTHER_LIMIT(name, value, ...) ROW(name, Other, Count, 0, __VA_ARGS__, value)
#define SECTION(rank, id, heading, note) {{}, {rank, #id, heading, note}},
constexpr Row kRows[] = {
#include "wire/limits/gathered.def"
};

std::string with_commas(uint64_t number) {
    std::string digits = std::to_string(number);
    for (size_t end = digits.size(); end > 3; end -= 3)
        digits.insert(end - 3, ",");
    return digits;
}

std::string row_text(const Limit& limit, const SettingValue& setting) {
    std::string text = "| ";
    if (!limit.name.empty()) text.append("`").append(limit.name).append("`: ");
    text.append(limit.bounds).append(" | ");
    if (limit.source != Limit::Source::Other) text += text_of(limit.value(setting), limit.unit);
    return text.append(limit.remark).append(" | ").append(limit.effect).append(" |\n");
}

}  // namespace

std::span<const Limit> all() {
    static const std::vector<Limit> kByName = [] {
        std::vector<Limit> limits;
        for (const Row& row : kRows)
            if (row.section.id.empty()) limits.push_back(row.limit);
        std::ranges::sort(limits, {},
                          [](const Limit& one) { return std::pair(one.name, one.bounds); });
        return limits;
    }();
    return kByName;
}

const Limit* find(std::string_view name) {
    const auto found = std::ranges::lower_bound(all(), name, {}, &Limit::name);
    return !name.empty() && found != all().end() && found->name == name ? &*found : nullptr;
}

std::string text_of(uint64_t amount, Unit unit) {
    struct Scale {
        Unit unit;
        uint64_t factor;
        const char* word;
    };
    static constexpr Scale kScales[] = {{Unit::Bytes, 1 << 30, " GiB"},
                                        {Unit::Bytes, 1 << 20, " MiB"},
                                        {Unit::Bytes, 1 << 10, " KiB"},
                                        {Unit::Bytes, 1, " bytes"},
                                        {Unit::Millis, 86'400'000, " days"},
                                        {Unit::Millis, 3'600'000, " h"},
                                        {Unit::Millis, 60'000, " min"},
                                        {Unit::Millis, 1000, " s"},
                                        {Unit::Millis, 1, " ms"},
                                        {Unit::Seconds, 3600, " h"},
                                        {Unit::Seconds, 1, " s"},
                                        {Unit::Days, 1, " days"}};
    for (const auto& [of, factor, word] : kScales) {
        const bool is_one_day = amount == 86'400'000 && factor == amount;  // shown as 24 h
        if (of == unit && amount > 0 && amount % factor == 0 && !is_one_day)
            return with_commas(amount / factor) + word;
    }
    return with_commas(amount);
}

std::string tables(const SettingValue& setting) {
    std::vector<Section> sections;
    for (const Row& row : kRows)
        if (!row.section.id.empty()) sections.push_back(row.section);
    std::ranges::sort(sections, {}, [](const Section& one) { return std::pair(one.rank, one.id); });
    std::string text;
    for (const Section& section : sections) {
        text.append("## ").append(section.heading).append("\n\n");
        if (!section.note.empty()) text.append(section.note).append("\n\n");
        text += "| limit | value | when it is reached |\n|---|---|---|\n";
        std::string unnamed;
        for (const Limit& limit : all())
            if (limit.section == section.id)
                (limit.name.empty() ? unnamed : text) += row_text(limit, setting);
        text += unnamed + "\n";
    }
    return text;
}

}  // namespace asterias::limits
