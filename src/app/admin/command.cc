#include "app/admin/command.h"

#include <algorithm>

#include "base/ascii.h"

namespace asterias::app {

std::string Parameter::option() const {
    std::string text = "--" + name;
    std::ranges::replace(text, '_', '-');
    return text;
}

std::vector<Parameter> AdminCommand::parameters_of(const Operation& operation) const {
    std::vector<Parameter> all = parameters;
    for (Parameter& shared : all)
        shared.required = shared.required && operation.changes;
    all.insert(all.end(), operation.parameters.begin(), operation.parameters.end());
    return all;
}

Result<const Operation*> AdminCommand::operation_for(bool changes, const std::string& op) const {
    std::vector<const Operation*> fitting;
    for (const Operation& operation : operations) {
        if (operation.changes != changes) continue;
        if (operation.name == op) return &operation;
        if (!operation.http_only || fitting.empty()) fitting.push_back(&operation);
    }
    if (fitting.empty()) return nullptr;
    if (!changes) return fitting.front();
    std::string names = fitting.front()->name;
    for (size_t i = 1; i < fitting.size(); ++i)
        names += (i + 1 < fitting.size() ? ", " : " or ") + fitting[i]->name;
    return fail(Errc::InvalidArgument, "op must be " + names + ", not '" + op + "'");
}

std::string Arguments::text(const std::string& name) const {
    const auto value = values.find(name);
    return value == values.end() ? "" : value->second;
}

Result<std::string> Arguments::required(const std::string& name) const {
    if (!has(name)) return fail(Errc::InvalidArgument, name + " is missing");
    return text(name);
}

Result<uint64_t> Arguments::number(const std::string& name) const {
    if (!has(name)) return 0;
    if (const auto value = to_number(text(name))) return *value;
    return fail(Errc::InvalidArgument, name + ": '" + text(name) + "' is not a number");
}

}  // namespace asterias::app
