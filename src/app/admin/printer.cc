#include "app/admin/printer.h"

#include <algorithm>

#include "client/console/text.h"

namespace asterias::app {
namespace {

using Kind = json::Value::Kind;

std::string inline_text(const json::Value& value) {
    if (value.kind == Kind::Null) return "-";
    if (value.kind != Kind::Array && value.kind != Kind::Object) return value.text.str();
    std::string text;
    for (size_t i = 0; i < value.items.size(); ++i) {
        if (i > 0) text += value.kind == Kind::Object && i % 2 == 1 ? "=" : ", ";
        text += inline_text(value.items[i]);
    }
    return text.empty() ? "-" : text;
}

std::string objects_text(const std::vector<json::Value>& objects) {
    std::vector<std::string> names;
    for (const json::Value& object : objects)
        for (size_t i = 0; i < object.items.size(); i += 2)
            if (std::ranges::count(names, object.items[i].text.view()) == 0)
                names.push_back(object.items[i].text.str());
    std::vector<std::vector<std::string>> rows{names};
    for (const json::Value& object : objects) {
        auto& row = rows.emplace_back();
        for (const std::string& name : names)
            row.push_back(inline_text(object[name]));
    }
    return table_text(rows);
}

}  // namespace

std::string generic_text(const json::Value& reply) {
    std::string text;
    for (size_t i = 0; i + 1 < reply.items.size(); i += 2) {
        const json::Value& value = reply.items[i + 1];
        const bool is_table = value.kind == Kind::Array && !value.items.empty() &&
                              value.items.front().kind == Kind::Object;
        text += reply.items[i].text.str();
        text += is_table ? ":\n" + objects_text(value.items) : ": " + inline_text(value) + "\n";
    }
    return text;
}

}  // namespace asterias::app
