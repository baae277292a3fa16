#include "facet/flow/placeholders.h"

#include <algorithm>

#include "proto/http/request.h"
#include "proto/http/url.h"
#include "wire/json/document.h"

namespace asterias::flow {
namespace {

using JsonKind = json::Value::Kind;

std::unexpected<Error> unusable(std::string_view placeholder, std::string_view why) {
    return fail(Errc::InvalidArgument,
                std::string("${").append(placeholder).append("} ").append(why));
}

}  // namespace

std::optional<std::vector<Piece>> pieces_of(std::string_view text) {
    std::vector<Piece> pieces;
    for (size_t at; (at = text.find("${")) != text.npos;) {
        const bool is_escaped = at > 0 && text[at - 1] == '$';
        if (at > 0) pieces.push_back({text.substr(0, at)});
        const size_t end = is_escaped ? at + 1 : text.find('}', at);
        if (end == text.npos) return std::nullopt;
        pieces.push_back(is_escaped
                             ? Piece{"{"}
                             : Piece{http::trimmed(text.substr(at + 2, end - at - 2)), true});
        text.remove_prefix(end + 1);
    }
    if (!text.empty()) pieces.push_back({text});
    return pieces;
}

const json::Value* value_at(const json::Value& root, std::string_view path) {
    const json::Value* value = &root;
    while (value && !path.empty()) {
        const std::string_view name = http::cut(path, ".");
        if (value->kind == JsonKind::Array) {
            const uint64_t position = http::number_of(name).value_or(UINT64_MAX);
            value = position < value->items.size() ? &value->items[position] : nullptr;
        } else {
            value = value->kind == JsonKind::Object ? value->find(name) : nullptr;
        }
    }
    return value;
}

Result<std::string> Filler::counted(std::string value) {
    if ((bytes_ += value.size()) <= kFilledBytesMax) return value;
    return fail(Errc::InvalidArgument,
                "the values of the placeholders have more than 4194304 bytes in all "
                "(flow-filled-bytes-max)");
}

Result<std::string> Filler::fill(std::string_view pattern, bool is_url) {
    const std::vector<Piece> pieces = pieces_of(pattern).value();
    std::string out;
    std::vector<std::pair<size_t, std::string_view>>
        in_path;  // where a placeholder's segment begins
    for (const auto& [text, is_placeholder] : pieces) {
        if (!is_placeholder) {
            out += text;
            continue;
        }
        const json::Value& value = *TRY(lookup_(text));
        if (value.kind == JsonKind::Null) return unusable(text, "is null, and so is no text");
        const std::string plain =
            value.kind == JsonKind::String ? value.text.str() : json::document_of(value);
        if (is_url && !out.contains('?')) in_path.emplace_back(out.rfind('/') + 1, text);
        out += TRY(counted(is_url ? http::percent_encoded(plain) : plain));
    }
    for (const auto& [from, placeholder] : in_path) {
        const std::string_view start = std::string_view(out).substr(from, 3);
        const std::string_view segment = start.substr(0, start.find_first_of("/?"));
        if (segment.empty() || segment == "." || segment == "..")
            return unusable(placeholder, "is empty or only dots, and would lead to another path");
    }
    return out;
}

Result<std::string> Filler::document(const json::Value& pattern) {
    if (pattern.kind == JsonKind::String) {
        const std::vector<Piece> pieces = pieces_of(pattern.text.view()).value();
        if (pieces.size() == 1 && pieces[0].is_placeholder)
            return counted(json::document_of(*TRY(lookup_(pieces[0].text))));
        return json::quoted(TRY(text(pattern.text.view())));
    }
    if (pattern.kind < JsonKind::Array) return json::document_of(pattern);
    const bool has_names = pattern.kind == JsonKind::Object;
    std::string out(has_names ? "{" : "[");
    for (size_t i = 0; i < pattern.items.size(); ++i) {
        const bool is_name = has_names && i % 2 == 0;
        if (i > 0) out += has_names && !is_name ? ':' : ',';
        if (is_name)
            out += json::document_of(pattern.items[i]);
        else
            out += TRY(document(pattern.items[i]));
    }
    return out + (has_names ? '}' : ']');
}

Result<bool> Filler::is_text(const json::Value& pattern) {
    if (pattern.kind != JsonKind::String) return false;
    const std::vector<Piece> pieces = pieces_of(pattern.text.view()).value();
    if (pieces.size() != 1 || !pieces[0].is_placeholder) return true;
    return TRY(lookup_(pieces[0].text))->kind == JsonKind::String;
}

Result<std::string> Filler::word(const json::Value& pattern) {
    return pattern.kind == JsonKind::String ? text(pattern.text.view()) : document(pattern);
}

}  // namespace asterias::flow
