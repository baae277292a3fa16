#include "tool/rdb/export_names.h"

#include "wire/rdb/output.h"

namespace asterias::app {

Result<> SortedNames::add(KeyName name) {
    if (starts_.empty() || name <= last_added_) starts_.push_back(file_.size());
    rdb::write_length(file_.tail(), name.database);
    rdb::write_string(file_.tail(), name.key);
    last_added_ = std::move(name);
    return file_.spill();
}

// Reads up to the first name that is not the head of another run.
Result<> SortedNames::advance(rdb::Input& run) {
    while (!run.at_end()) {
        KeyName name{run.length(), {}};
        if (run.string(name.key) && heads_.emplace(std::move(name), &run).second) break;
    }
    return run.status();
}

Result<std::optional<KeyName>> SortedNames::next() {
    for (uint64_t end = file_.size(); !starts_.empty(); starts_.pop_back()) {
        TRY(file_.flush());
        TRY(advance(runs_.emplace_back(file_.source(starts_.back(), end))));
        end = starts_.back();
    }
    if (heads_.empty()) return std::nullopt;
    auto first = heads_.extract(heads_.begin());
    TRY(advance(*first.mapped()));
    return std::move(first.key());
}

}  // namespace asterias::app
