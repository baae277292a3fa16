#include "tool/follow/doubts.h"

#include <algorithm>

namespace asterias::app::follow {
namespace {

constexpr size_t kFieldsInOneCommand = 200, kFieldsInOneTransaction = 4000;

bool may_raise_doubt(const Step& step) { return step.probe || step.words.empty(); }

std::string field_of(const Step& step, size_t key) {
    return std::to_string(step.at.offset) + "." + std::to_string(step.at.part) + "." +
           std::to_string(key);
}

}  // namespace

void Doubts::note(const Step& step, std::vector<Link::Command>& commands) const {
    for (size_t i = 0; may_raise_doubt(step) && i < step.written.size(); ++i) {
        const auto& [database, key] = step.written[i];
        commands.push_back(
            {"HSET", hash_, field_of(step, i), std::to_string(database) + " " + key});
    }
}

size_t Doubts::tidied_at_once() const {
    return std::min(needless_.size(), kFieldsInOneTransaction);
}

void Doubts::tidy(std::vector<Link::Command>& commands) const {
    for (size_t i = 0; i < tidied_at_once(); ++i) {
        if (i % kFieldsInOneCommand == 0) commands.push_back({"HDEL", hash_});
        commands.back().push_back(needless_[i]);
    }
}

void Doubts::tidied() {
    needless_.erase(needless_.begin(),
                    needless_.begin() + static_cast<ptrdiff_t>(tidied_at_once()));
}

void Doubts::judge(const Step& step, bool probe_passed) {
    if (!may_raise_doubt(step)) return;
    const bool is_sound = step.probe && probe_passed && !has_any_of(step.read);
    for (size_t i = 0; i < step.written.size(); ++i)
        if (is_sound)
            needless_.push_back(field_of(step, i));
        else
            open_[step.written[i]].push_back(field_of(step, i));
}

void Doubts::restore(std::string field, std::string_view value) {
    const size_t blank = value.find(' ');
    const auto database = psync::parse_count(value.substr(0, blank));
    if (database && blank != value.npos)
        open_[{*database, std::string(value.substr(blank + 1))}].push_back(std::move(field));
    else
        needless_.push_back(std::move(field));
}

void Doubts::resolve(const KeyName& name) {
    if (auto node = open_.extract(name))
        std::ranges::move(node.mapped(), std::back_inserter(needless_));
}

bool Doubts::has_any_of(const std::vector<KeyName>& names) const {
    return std::ranges::any_of(names, [this](const KeyName& name) { return open_.contains(name); });
}

}  // namespace asterias::app::follow
