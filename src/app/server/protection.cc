#include "app/server/protection.h"

#include "app/config/identity_file.h"
#include "core/users/section.h"
#include "service/node/identity/keyspaces.h"

namespace asterias::app {

config::Protection protection_of(const catalogue::Catalogue& catalogue) {
    return {.stage = trust::trust_of(catalogue).stage,
            .stored_users = users::has_stored_users(catalogue),
            .needs_no_password = users::admits_guests(catalogue)};
}

std::optional<config::Protection> protection_in(const std::string& directory) {
    const auto identity = identity_in(directory);
    if (!identity || !identity->node) return std::nullopt;
    catalogue::Catalogue first;
    first.sections = identity->founding.sections;
    return protection_of(
        identity->founding.complete() ? node::catalogue_in(*identity).value_or(first) : first);
}

std::vector<admin::Finding> findings_of_open_ways(const config::Settings& settings,
                                                  const catalogue::Catalogue& catalogue) {
    const auto open = config::open_ways(settings, protection_of(catalogue));
    if (!open) return {};
    admin::Finding finding(admin::FindingCode::NodeUnsecured, open->what, open->next);
    finding.open = true;
    return {finding};
}

}  // namespace asterias::app
