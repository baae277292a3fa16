#include "proto/zookeeper/subject.h"

#include <utility>

#include "base/ascii.h"
#include "wire/text.h"

namespace asterias::zookeeper {
namespace {

// OpenSSL does not escape a backslash. So \x61 stays as it is, or it could pass for the letter a.
std::string take_value(std::string_view& rest) {
    std::string value;
    for (; !rest.empty() && rest[0] != '/' && rest[0] != '+'; rest.remove_prefix(1)) {
        const auto byte = rest.starts_with("\\x") ? from_hex(rest.substr(2, 2)) : std::nullopt;
        if (byte && *byte >= "\x80") {
            value += *byte;
            rest.remove_prefix(3);
            continue;
        }
        if (rest.starts_with("\\/") || rest.starts_with("\\+")) rest.remove_prefix(1);
        value += rest[0];
    }
    return value;
}

std::string attribute_of(std::string_view type, const std::string& value) {
    // The RFC has no keyword for this type, so its value is written in DER.
    if (type == "emailAddress")
        return "1.2.840.113549.1.9.1=#16" + to_hex(static_cast<char>(value.size()) + value);
    std::string text = std::string(type == "street" ? "STREET" : type) + '=';
    const size_t first = value.find_first_not_of(' '), last = value.find_last_not_of(' ');
    for (size_t i = 0; i < value.size(); ++i) {
        if (i < first || i > last || std::string_view(",=+<>#;\"\\").contains(value[i]))
            text += '\\';
        text += value[i];
    }
    return text;
}

}  // namespace

std::string distinguished_name(std::string_view subject) {
    std::string name, part;
    while (!subject.empty()) {
        subject.remove_prefix(1);
        const std::string_view type = wire::take_until(subject, '=');
        part += attribute_of(type, take_value(subject));
        if (subject.starts_with('+'))
            part += '+';
        else
            name.insert(0, std::exchange(part, {}) + (name.empty() ? "" : ","));
    }
    return name;
}

}  // namespace asterias::zookeeper
