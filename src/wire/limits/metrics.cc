#include "wire/limits/metrics.h"

namespace asterias::limits {
namespace {

// Prometheus measures all times in seconds.
std::string in_base_unit(uint64_t amount, Unit unit) {
    if (unit == Unit::Days) return std::to_string(amount * 86'400);
    if (unit != Unit::Millis) return std::to_string(amount);
    const std::string whole = std::to_string(amount / 1000);
    return amount % 1000 == 0 ? whole
                              : whole + "." + std::to_string(1000 + amount % 1000).substr(1);
}

}  // namespace

void Refusals::add(const Limit& limit, Instant now) {
    auto& [total, minutes] = histories_[limit.name];
    while (!minutes.empty() && now - minutes.front().start >= kRecent)
        minutes.pop_front();
    if (minutes.empty() || now - minutes.back().start >= seconds(60)) minutes.push_back({now});
    ++minutes.back().count;
    ++total;
}

Refusals::Counts Refusals::counts(Instant now) const {
    Counts counts;
    for (const auto& [name, history] : histories_) {
        Count& count = counts[name] = {history.total};
        for (const Minute& minute : history.minutes)
            if (now - minute.start < kRecent) count.recent += minute.count;
    }
    return counts;
}

std::string metrics_text(const SettingValue& setting, const Uses& uses, Refusals::Counts counts) {
    std::string text, metric;
    const auto begin = [&](const char* name, const char* type, const char* help) {
        metric = name;
        text += "# HELP " + metric + " " + help + "\n# TYPE " + metric + " " + type + "\n";
    };
    const auto add = [&](std::string_view limit, const std::string& value) {
        text.append(metric).append("{name=\"").append(limit).append("\"} " + value + "\n");
    };
    begin("asterias_limit", "gauge", "The value of a limit, as a number, in bytes or in seconds.");
    for (const Limit& limit : all())
        if (limit.source == Limit::Source::Constant || limit.source == Limit::Source::Setting)
            add(limit.name, in_base_unit(limit.value(setting), limit.unit));
    begin("asterias_limit_used", "gauge", "How much of a limit is in use.");
    for (const auto& [name, used] : uses) {
        add(name, std::to_string(used));
        counts.try_emplace(name);
    }
    begin("asterias_limit_refusals_total", "counter",
          "Requests and connections that this node has refused because of a limit.");
    for (const auto& [name, count] : counts)
        add(name, std::to_string(count.total));
    return text;
}

}  // namespace asterias::limits
