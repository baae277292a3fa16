// lab/world/report.h: what an experiment has found. Threading: values.
#pragma once

#include <concepts>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "sim/replay/page.h"

namespace asterias::lab {

struct Cell {
    Cell() = default;  // no value
    Cell(std::string_view words) : text(words) {}
    Cell(const std::string& words) : text(words) {}
    Cell(const char* words) : text(words) {}
    Cell(std::integral auto count) : text(std::to_string(count)), is_number(true) {}
    // A value that is not finite gives no value.
    Cell(double value, int decimals);

    std::string text;
    bool is_number = false;
};

struct Table {
    std::string title;
    std::vector<std::string> columns;
    std::vector<std::vector<Cell>> rows;

    void add(std::initializer_list<Cell> row) { rows.emplace_back(row); }
};

// How a rule was broken, or none if it held.
using Violation = std::optional<std::string>;

struct Check {
    std::string run, rule;
    Violation violation;
    bool promised = true;  // by this protocol under these faults
};

struct Report {
    std::deque<Table> tables;
    std::vector<std::string> notes;
    std::vector<Check> checks;
    std::vector<replay::Recording> recordings;
    uint64_t hash = 0;  // of every message of every run

    // The reference stays valid.
    Table& table(std::string title, std::initializer_list<const char*> columns);
    // True unless a promised rule was broken.
    bool passed() const;
};

// `separator` stands between the verdict and its details.
std::string describe(const Check& check, const char* separator = "\n  ");
std::string describe(const Report& report);
// The words with `separator` between them.
std::string joined(const std::vector<std::string>& words, std::string_view separator = ", ");

// A measured distribution. Without values, its figures are not a number.
class Sample {
public:
    void add(double value) { values_.push_back(value); }
    size_t size() const { return values_.size(); }
    double mean() const;
    double deviation() const;
    double quantile(double part) const;

private:
    std::vector<double> values_;
};

inline double ratio(uint64_t part, uint64_t whole) {
    return static_cast<double>(part) / static_cast<double>(whole);
}

}  // namespace asterias::lab
