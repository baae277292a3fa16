#include <algorithm>
#include <cmath>

#include "base/ascii.h"
#include "edge/management/handlers.h"
#include "edge/management/limits.def"
#include "wire/json/document.h"

namespace asterias::edge_management {
namespace {

using JsonKind = json::Value::Kind;

// A column is a path such as message_stats.publish_details.rate.
std::string projected(const json::Value& value, std::span<const std::string_view> columns) {
    if (value.kind == JsonKind::Array) {
        json::Array all;
        for (const json::Value& item : value.items)
            all.add(json::Raw{projected(item, columns)});
        return std::move(all).text();
    }
    if (value.kind != JsonKind::Object) return json::document_of(value);
    json::Object kept;
    for (size_t i = 0; i + 1 < value.items.size(); i += 2) {
        const std::string_view name = value.items[i].text.view();
        std::vector<std::string_view> inner;
        for (std::string_view column : columns)
            if (take_prefix(column, name) && take_prefix(column, ".")) inner.push_back(column);
        if (std::ranges::count(columns, name) > 0)
            kept.add(name, json::Raw{json::document_of(value.items[i + 1])});
        else if (!inner.empty())
            kept.add(name, json::Raw{projected(value.items[i + 1], inner)});
    }
    return std::move(kept).text();
}

// Missing values sort first, then numbers, and then texts.
std::pair<double, std::string> sort_key(const json::Value& row, std::string_view path) {
    const json::Value* value = &row;
    while (value && !path.empty())
        value = value->find(http::cut(path, "."));
    if (!value || value->kind == JsonKind::Null) return {-HUGE_VAL, ""};
    if (value->kind != JsonKind::Number) return {HUGE_VAL, value->text.str()};
    return {std::strtod(value->text.str().c_str(), nullptr), ""};
}

}  // namespace

Checked<Listing> Listing::of(Visit& visit) {
    Listing listing(visit);
    listing.columns_ = http::items_of(visit.parameter("columns"));
    if (listing.columns_.size() > kColumnsMax)
        return bad_request("a request has at most 256 columns (management-columns-max)");
    listing.sort_ = visit.parameter("sort");
    listing.is_reversed_ = visit.parameter("sort_reverse") == "true";
    if (listing.is_reversed_ && listing.sort_.empty()) listing.sort_ = "name";
    if (!visit.parameter("page").empty()) TRY(listing.read_paging());
    return listing;
}

Checked<> Listing::read_paging() {
    page_ = to_number(visit_.parameter("page")).value_or(0);
    if (const std::string_view size = visit_.parameter("page_size"); !size.empty())
        page_size_ = to_number(size).value_or(0);
    if (page_ == 0 || page_size_ == 0 || page_size_ > kPageSizeMax)
        return std::unexpected(
            Failure{400, "invalid_pagination_parameters",
                    "page begins at 1, and page_size is 1 to 500 (management-page-size-max)"});
    const std::string_view name = visit_.parameter("name");
    if (visit_.parameter("use_regex") != "true") {
        part_of_name_ = lower_case(name);
        return {};
    }
    auto pattern = regex::Selector::compile("(?i)" + std::string(name));
    // A lookahead is understood only at the beginning, so such an expression heeds the case.
    if (!pattern) pattern = regex::Selector::compile(name);
    if (!pattern)
        return bad_request("name is no regular expression of RE2: " + pattern.error().context);
    if (pattern->size() > kPatternSizeMax)
        return bad_request("the regular expression is too large (management-pattern-size-max)");
    pattern_ = std::move(*pattern);
    return {};
}

bool Listing::wants(std::string_view part) const {
    const auto has_part = [part](std::string_view column) { return column.contains(part); };
    return columns_.empty() || has_part(sort_) || std::ranges::any_of(columns_, has_part);
}

bool Listing::admit(std::string_view name) {
    ++total_;
    if (pattern_ ? !pattern_->selects(name) : !lower_case(name).contains(part_of_name_))
        return false;
    return is_on_page(filtered_++) || !sort_.empty();
}

Checked<> Listing::add(const json::Object& row) {
    const bool is_plain = columns_.empty() && sort_.empty();
    const json::Value value = is_plain ? json::Value() : json::parse_or_null(row.text());
    std::string text =
        columns_.empty() || value.items.empty() ? row.text() : projected(value, columns_);
    TRY(visit_.hold(text.size() + sizeof(Key)));
    rows_.emplace(sort_.empty() ? Key() : sort_key(value, sort_), std::move(text));
    return {};
}

Job<Response> Listing::finish() {
    const uint64_t pages = (filtered_ + page_size_ - 1) / page_size_;
    if (page_ > std::max<uint64_t>(pages, 1))
        co_return std::unexpected(
            Failure{400, "page_out_of_range",
                    "the list has " + std::to_string(pages) + " pages of this size"});
    BytesBuilder text;
    text.append(page_ == 0 ? "[" : "{" + json::quoted("items") + ":[");
    uint64_t count = 0;
    for (uint64_t position = 0; !rows_.empty(); ++position) {
        const auto row = rows_.extract(is_reversed_ ? std::prev(rows_.end()) : rows_.begin());
        if (sort_.empty() || is_on_page(position)) {
            if (count++ > 0) text.append(",");
            text.append(row.mapped());
        }
        if (visit_.is_tired()) co_await visit_.rest();
    }
    text.append("]");
    if (page_ > 0) {
        json::Object counts;
        counts.add("filtered_count", filtered_).add("item_count", count).add("page", page_);
        counts.add("page_count", pages).add("page_size", page_size_).add("total_count", total_);
        text.append("," + counts.text().substr(1));
    }
    co_return Response{200, edge_http::kJson, text.take()};
}

Response Listing::single(const json::Object& row) const {
    const json::Value value = columns_.empty() ? json::Value() : json::parse_or_null(row.text());
    return edge_http::json_response(value.items.empty() ? row.text() : projected(value, columns_));
}

Checked<Response> single(Visit& visit, const json::Object& row) {
    return TRY(Listing::of(visit)).single(row);
}

}  // namespace asterias::edge_management
