// app/admin/arguments.h: the values of the parameters of an operator command, as the query of
// its HTTP request has them. An empty value is the same as none. Threading: a value.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "base/result.h"

namespace asterias::app {

// Decimal digits and nothing else.
std::optional<uint64_t> whole_number(std::string_view text);

struct Arguments {
    std::map<std::string, std::string> values;
    std::string body{};  // of the request: for a secret, which a query would take into logs

    // The name of the operation.
    std::string op() const { return text("op"); }
    bool has(const std::string& name) const { return !text(name).empty(); }
    std::string text(const std::string& name) const;
    bool flag(const std::string& name) const { return text(name) == "1"; }
    // Errors of these two: InvalidArgument, naming the parameter.
    Result<std::string> required(const std::string& name) const;
    Result<uint64_t> number(const std::string& name) const;  // 0 if there is none
};

}  // namespace asterias::app
