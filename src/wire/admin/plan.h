// wire/admin/plan.h: what a change would do, and what stands in its way (op=check).
#pragma once

#include "base/result.h"
#include "wire/admin/fields.h"

namespace asterias::admin {

struct Plan {
    std::vector<std::string> steps{};      // each continues the word "Would"
    std::vector<std::string> obstacles{};  // each names its way out
    JSON_FIELDS(steps, obstacles)

    template <typename T>
    void require(const Result<T>& check) {
        if (!check) obstacles.push_back(check.error().context);
    }
    // Errors: Conflict, with all obstacles.
    Result<> verdict() const {
        if (obstacles.empty()) return {};
        if (obstacles.size() == 1) return fail(Errc::Conflict, obstacles.front());
        std::string text =
            "nothing was changed, for " + std::to_string(obstacles.size()) + " reasons:";
        for (size_t i = 0; i < obstacles.size(); ++i)
            text += "\n" + std::to_string(i + 1) + ". " + obstacles[i];
        return fail(Errc::Conflict, text);
    }
};

}  // namespace asterias::admin
