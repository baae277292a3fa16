#include "facet/file/growth.h"

#include <algorithm>

#include "core/store/command.h"
#include "facet/file/settings.h"
#include "facet/file/versions.h"

namespace asterias::file {
namespace {

// A private ACL and a PublicAccessBlock are shorter, so a user can always end public access.
constexpr size_t kShortSettingBytes = 256;

template <typename Question>
std::optional<Question> question_in(const kv::Command& command) {
    if (command.number != std::to_underlying(Question::kCall) || command.values.empty())
        return std::nullopt;
    auto question = members::decode<Question>(command.values[0]);
    return question ? std::optional(std::move(*question)) : std::nullopt;
}

}  // namespace

bool takes_space(const kv::Command& command, const kv::Reply& reply) {
    if (const auto change = question_in<SetDocument>(command))
        return change->document.text.size() > kShortSettingBytes;
    if (const auto change = question_in<Amend>(command))
        return (change->tags && !change->tags->empty()) ||
               (change->acl && change->acl->size() > kShortSettingBytes);
    if (command.number != std::to_underlying(Call::Delete)) return false;
    // Each object can get one marker, but the number of markers that hide nothing has no bound.
    const auto results = kv::answer_in<Delete::Answer>(reply);
    return results && std::ranges::any_of(results->items, &Deleted::hides_nothing);
}

}  // namespace asterias::file
