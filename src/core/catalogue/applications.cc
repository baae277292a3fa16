#include "core/catalogue/applications.h"

#include "base/ascii.h"

namespace asterias::catalogue {
namespace {

template <typename Test>
const Keyspace* find_application_if(const Catalogue& catalogue, Test is_meant) {
    for (const Keyspace& keyspace : catalogue.keyspaces)
        if (const auto found = application_in(keyspace.name);
            found && !keyspace.owner && is_meant(*found))
            return &keyspace;
    return nullptr;
}

}  // namespace

std::string goal_name_of_application(std::string_view name) {
    return std::string(kApplicationStem).append(name);
}

std::string_view application_in_goal(std::string_view goal_name) {
    if (!goal_name.starts_with(kApplicationStem)) return {};
    const std::string_view name = goal_name.substr(kApplicationStem.size());
    const bool is_name =
        name.size() <= kNameBytesMax &&
        name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == name.npos;
    return is_name ? name : std::string_view();
}

std::string keyspace_of(ApplicationName application) {
    return goal_name_of_application(application.name) + ":" + std::to_string(application.block);
}

std::optional<ApplicationName> application_in(std::string_view keyspace) {
    if (!keyspace.starts_with(kApplicationStem)) return std::nullopt;
    keyspace = keyspace.substr(0, keyspace.find('~'));
    const size_t colon = keyspace.rfind(':');
    const std::string_view name = application_in_goal(keyspace.substr(0, colon));
    const auto block = to_number<uint16_t>(keyspace.substr(colon + 1)).value_or(0);
    if (name.empty() || !is_application_database(block) || block != block_of(block) ||
        keyspace.substr(colon + 1) != std::to_string(block))
        return std::nullopt;
    return ApplicationName{name, block};
}

const Keyspace* find_application(const Catalogue& catalogue, std::string_view name) {
    return find_application_if(catalogue, [name](ApplicationName one) { return one.name == name; });
}

const Keyspace* find_application(const Catalogue& catalogue, uint16_t block) {
    return find_application_if(catalogue,
                               [block](ApplicationName one) { return one.block == block; });
}

std::vector<const Keyspace*> facets_of_application(const Catalogue& catalogue, uint16_t block) {
    std::vector<const Keyspace*> groups;
    for (const Keyspace& keyspace : catalogue.keyspaces)
        if (kv::application_of(keyspace.facet()) == block) groups.push_back(&keyspace);
    return groups;
}

Result<void> check_application_has_room(const Catalogue& catalogue, std::string_view keyspace) {
    if (const uint16_t block = kv::application_of(kv::facet_of(keyspace))) {
        const Keyspace* own = find_application(catalogue, block);
        if (own && own->state != State::Closing && own->state != State::Lifting) return {};
        return fail(Errc::Conflict, "keyspace " + std::string(keyspace) +
                                        " is a part of an application, so it needs the keyspace "
                                        "app:NAME:" +
                                        std::to_string(block) + ". Restore that one first");
    }
    const auto wanted = application_in(keyspace);
    if (!wanted) return {};
    if (catalogue.level < kv::Level::Histories)
        return fail(Errc::Conflict,
                    "the groups of an application need all nodes at this version. First run "
                    "asterias upgrade finalize");
    for (const Keyspace* other :
         {find_application(catalogue, wanted->name), find_application(catalogue, wanted->block)})
        if (other && other->name != keyspace)
            return fail(Errc::Conflict, "keyspace " + std::string(keyspace) +
                                            " has the name or the databases of " + other->name +
                                            ". Use a cluster without that application");
    if (!find_application(catalogue, wanted->block) &&
        !facets_of_application(catalogue, wanted->block).empty())
        return fail(Errc::Conflict,
                    "the earlier groups of this application are still being dropped. Try again "
                    "when asterias keyspace list no longer shows them");
    return {};
}

Result<Catalogue> without_application(const Catalogue& catalogue, const Keyspace& keyspace) {
    std::vector<const Keyspace*> doomed =
        facets_of_application(catalogue, application_in(keyspace.name).value().block);
    doomed.push_back(&keyspace);
    Catalogue next = catalogue;
    for (const Keyspace* one : doomed)
        if (one->state != State::Lifting && !(one->state == State::Closing && one->force))
            next = TRY(without(next, one->name, true));
    next.generation = catalogue.generation + 1;
    return next;
}

}  // namespace asterias::catalogue
