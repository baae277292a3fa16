// edge/management/listing.h: builds the answer to a GET, with RabbitMQ's query parameters columns,
// sort, sort_reverse, page, page_size, name and use_regex.
// 1. As in RabbitMQ, `name` filters only a request that has `page`.
// 2. Each call does the work of one row, so the caller can rest between rows.
// Threading: one shard. The visit outlives the listing.
#pragma once

#include "edge/management/visit.h"
#include "proto/regex/pattern.h"

namespace asterias::edge_management {

class Listing {
public:
    static Checked<Listing> of(Visit& visit);

    // Whether the answer or its order needs a member whose name contains this text.
    bool wants(std::string_view part) const;
    // Counts an item, and returns whether its row is needed. If so, the caller must add() it,
    // unless the item has been deleted meanwhile.
    bool admit(std::string_view name);
    Checked<> add(const json::Object& row);
    Checked<> offer(std::string_view name, const json::Object& row) {
        return admit(name) ? add(row) : Checked<>();
    }
    Job<Response> finish();
    // The answer for a single object.
    Response single(const json::Object& row) const;

private:
    using Key = std::pair<double, std::string>;

    explicit Listing(Visit& visit) : visit_(visit) {}
    Checked<> read_paging();
    bool is_on_page(uint64_t position) const {
        return page_ == 0 || position / page_size_ + 1 == page_;
    }

    Visit& visit_;
    std::vector<std::string_view> columns_;  // these two point into the request
    std::string_view sort_;
    bool is_reversed_ = false;
    uint64_t page_ = 0, page_size_ = 100;  // page 0 stands for the whole list
    std::string part_of_name_;
    std::optional<regex::Selector> pattern_;
    uint64_t total_ = 0, filtered_ = 0;
    std::multimap<Key, std::string> rows_;  // equal keys keep the order of their arrival
};

// The answer for a single object, with the parameter `columns`.
Checked<Response> single(Visit& visit, const json::Object& row);

}  // namespace asterias::edge_management
