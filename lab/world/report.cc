#include "lab/world/report.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <numeric>

#include "base/text.h"

namespace asterias::lab {
namespace {

// A longer cell shifts its own row, and does not widen all others.
constexpr size_t kColumnWidthMax = 56;

std::string describe(const Table& table) {
    std::vector<std::vector<Cell>> lines{{table.columns.begin(), table.columns.end()}};
    lines.insert(lines.end(), table.rows.begin(), table.rows.end());
    std::vector<size_t> widths(table.columns.size());
    std::vector<bool> numeric(widths.size());
    for (const auto& line : lines)
        for (size_t i = 0; i < line.size(); ++i) {
            widths[i] = std::clamp(line[i].text.size(), widths[i], kColumnWidthMax);
            if (line[i].is_number) numeric[i] = true;
        }
    std::string text = table.title + "\n";
    for (const auto& line : lines) {
        for (size_t i = 0; i < line.size(); ++i) {
            const std::string cell = line[i].text.empty() ? "-" : line[i].text;
            const std::string padding(widths[i] - std::min(widths[i], cell.size()), ' ');
            text += "  " + (numeric[i] ? padding + cell : cell + padding);
        }
        text.erase(text.find_last_not_of(' ') + 1);
        text += '\n';
    }
    return text;
}

// One line for each rule that held, in however many runs, and one for each violation.
std::string describe(const std::vector<Check>& checks) {
    std::string held, broken;
    for (auto check = checks.begin(); check != checks.end(); ++check) {
        if (check->violation) broken += describe(*check) + "\n";
        if (std::ranges::find(checks, check->rule, &Check::rule) != check) continue;
        size_t all = 0, good = 0;
        for (const Check& other : checks) {
            all += other.rule == check->rule;
            good += other.rule == check->rule && !other.violation;
        }
        const std::string runs =
            " in " + std::to_string(good) + " of " + std::to_string(all) + " runs";
        if (good > 0) held += "held" + (good == all ? "" : runs) + ": " + check->rule + "\n";
    }
    return held + broken;
}

}  // namespace

Cell::Cell(double value, int decimals) : is_number(std::isfinite(value)) {
    if (!is_number) return;
    if (std::abs(value) <= std::pow(10, -decimals) / 2) value = 0;  // not "-0"
    char digits[400];
    std::snprintf(digits, sizeof digits, "%.*f", decimals, value);
    text = digits;
}

Table& Report::table(std::string title, std::initializer_list<const char*> columns) {
    return tables.emplace_back(Table{std::move(title), {columns.begin(), columns.end()}, {}});
}

bool Report::passed() const {
    return std::ranges::none_of(checks,
                                [](const Check& each) { return each.violation && each.promised; });
}

std::string describe(const Check& check, const char* separator) {
    if (!check.violation) return "held: " + check.rule;
    if (check.promised)
        return "FAILED: " + check.rule + separator + check.run + ": " + *check.violation;
    return "expected violation: " + *check.violation + separator + check.run +
           ": there is no promise that " + check.rule;
}

std::string describe(const Report& report) {
    std::vector<std::string> parts;
    parts.reserve(report.tables.size() + 2);
    for (const Table& table : report.tables)
        parts.push_back(describe(table));
    if (!report.notes.empty()) parts.push_back(joined(report.notes, "\n") + "\n");
    if (!report.checks.empty()) parts.push_back(describe(report.checks));
    return joined(parts, "\n");
}

std::string joined(const std::vector<std::string>& words, std::string_view separator) {
    return join_text(words, separator);
}

double Sample::mean() const {
    if (values_.empty()) return NAN;
    return std::accumulate(values_.begin(), values_.end(), 0.0) / static_cast<double>(size());
}

double Sample::deviation() const {
    const double centre = mean();
    Sample squares;
    for (const double value : values_)
        squares.add((value - centre) * (value - centre));
    return std::sqrt(squares.mean());
}

double Sample::quantile(double part) const {
    if (values_.empty()) return NAN;
    std::vector<double> sorted = values_;
    std::sort(sorted.begin(), sorted.end());
    return sorted[std::min(size() - 1, static_cast<size_t>(part * static_cast<double>(size())))];
}

}  // namespace asterias::lab
