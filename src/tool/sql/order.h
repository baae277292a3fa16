// tool/sql/order.h: a request to the keeper of a primary (python/asterias_sql/orders.py).
// Threading: one thread.
#pragma once

#include <chrono>

#include "tool/sql/site.h"

namespace asterias::sql {

class Order {
public:
    // Connects for the answer. Orders with the same `id` are carried out once by each keeper.
    static Result<Order> make(Site& site, const std::string& server, json::Object words,
                              const std::string& id = new_id());
    static std::string new_id();

    Result<> send();
    // Errors: Conflict (the primary has refused); Timeout, also if the connection is lost.
    Result<json::Value> await(std::chrono::steady_clock::time_point deadline);

private:
    Order(Site& site, std::string server, std::string text, app::RespClient listener)
        : site_(&site),
          server_(std::move(server)),
          text_(std::move(text)),
          listener_(std::move(listener)) {}

    Site* site_;
    std::string server_, text_;
    app::RespClient listener_;
};

}  // namespace asterias::sql
