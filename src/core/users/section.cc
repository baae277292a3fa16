#include "core/users/section.h"

#include <algorithm>

#include "core/users/kafka.h"
#include "core/users/roles.h"
#include "core/users/rules.h"
#include "core/users/users.h"

namespace asterias::users {

using catalogue::Section;

Result<Bytes> first_administrator(std::string_view name, std::string_view password_hash,
                                  Guests guests) {
    TRY(check_user_name(name));
    const std::string rules[] = {"on", "#" + std::string(password_hash), "role=admin"};
    Table table{.guests = guests, .last_serial = 1};
    table.users[name] = TRY(with_rules(User{.serial = 1}, rules, {}));
    return encode(table);
}

Result<catalogue::Catalogue> with_users(const catalogue::Catalogue& catalogue, Table table) {
    if (catalogue.level >= kv::Level::Packs)
        return with_section(catalogue, Section::Users, encode(table));
    bool needs_level = !table.acls.empty() || !table.quotas.empty() || needs_third_format(table);
    const StoredUsers given = table.users;
    for (const auto& [name, unchanged] : given) {
        User& user = table.users[name];
        const size_t passwords = user.passwords.size();
        remove_scram(user);
        needs_level |= user.passwords.size() < passwords ||
                       std::ranges::any_of(user.tokens, is_given_key) ||
                       std::ranges::any_of(user.passwords, is_imported_hash);
    }
    constexpr size_t kEarlierUsersMax = 1000, kEarlierBytesMax = 512 * 1024;
    if (!needs_level &&
        (given.size() > kEarlierUsersMax || encode(table).size() > kEarlierBytesMax))
        return fail(Errc::Conflict,
                    "this cluster was upgraded, and the earlier version takes only 1000 users, "
                    "and 512 KiB of users and roles. Run asterias upgrade finalize first");
    if (!needs_level) return with_section(catalogue, Section::Users, encode(table));
    return fail(
        Errc::Conflict,
        "this cluster was upgraded, and the earlier version cannot read ACLs, quotas, "
        "applications, SCRAM credentials, given access keys, rules for MQTT or etcd, or the "
        "hashes, tags and permissions of RabbitMQ and Mosquitto. Run asterias upgrade finalize "
        "first");
}

bool has_stored_users(const catalogue::Catalogue& catalogue) {
    const auto table = decode_table(catalogue.section(Section::Users));
    return !table || !table->users.empty() || table->paging.users > 0;
}

bool admits_guests(const catalogue::Catalogue& catalogue) {
    const auto table = decode_table(catalogue.section(Section::Users));
    return table && all_users(*table, {}).find(kDefault)->second.is_open();
}

Result<catalogue::Catalogue> without_guests(const catalogue::Catalogue& catalogue) {
    Table table = TRY(decode_table(catalogue.section(Section::Users)));
    if (table.users.size() == size_t{table.users.contains(kDefault)} && table.paging.users == 0 &&
        admits_guests(catalogue))
        return fail(Errc::Conflict,
                    "there is no stored user. Add one first: asterias user add NAME --role admin");
    table.guests = Guests::Nothing;
    if (table.users.contains(kDefault)) table.users[kDefault].no_password = false;
    return with_section(catalogue, Section::Users, encode(table));
}

}  // namespace asterias::users
