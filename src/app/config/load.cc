#include "app/config/load.h"

#include <algorithm>

#include "app/config/cluster.h"
#include "app/config/contradictions.h"
#include "app/config/nearest.h"
#include "app/config/shares.h"
#include "app/config/toml_internal.h"
#include "base/check.h"
#include "facet/names/path.h"

namespace asterias::config {
namespace {

constexpr size_t kBrokenLinesMax = 20;  // that are told of a file
constexpr const char* kUsers = "users";

// A plain value as set() takes it; nothing: it is an array, a date, a table.
std::optional<std::string> text_of(const toml::node& value) {
    if (const auto* text = value.as_string()) return text->get();
    if (const auto* number = value.as_integer()) return std::to_string(number->get());
    if (const auto* flag = value.as_boolean()) return flag->get() ? "true" : "false";
    return std::nullopt;
}

// A setting whose entries are separated by commas also takes them as an array.
std::optional<std::string> text_for(const Row& row, const toml::node& value) {
    const auto* array = value.as_array();
    if (!array || !std::string_view(row.what).contains("by commas")) return text_of(value);
    std::string all;
    for (const toml::node& entry : *array) {
        const auto text = text_of(entry);
        if (!text) return std::nullopt;
        all.append(all.empty() ? "" : ",").append(*text);
    }
    return all;
}

class Loader {
public:
    explicit Loader(const Said& said) : said_(said) { loaded_.origins.resize(rows().size()); }

    // What is wrong by itself is found; not yet what contradicts each other.
    Loaded read() {
        if (!said_.default_data.empty()) loaded_.settings.data = said_.default_data;
        if (said_.file) read_file(*said_.file);
        for (const std::string& variable : said_.variables)
            if (!is_known(variable)) unknown_variable(variable);
        for (size_t i = 0; i < rows().size(); ++i) {
            const Row& row = rows()[i];
            const std::string variable = environment_of(row);
            const char* text = said_.environment ? said_.environment(variable) : nullptr;
            if (text && !*text) {
                problem(variable, "is empty. Unset it, or give it a value");
                doubt(row.name);
            } else if (text) {
                take(i, text, Source::Environment, variable);
            }
            if (const auto flag = said_.flags.find(row.name); flag != said_.flags.end())
                take(i, flag->second, Source::Flag, flag_of(row));
            if (meant_.contains(row.name) && loaded_.origins[i].source == Source::Default)
                doubt(row.name);
        }
        Settings& settings = loaded_.settings;
        if (said_.machine_memory) settings.machine_memory = said_.machine_memory;
        if (said_.default_shards && !loaded_.is_given("shards"))
            settings.shards = said_.default_shards(settings.data, memory_of(settings));
        fit_to_memory(loaded_);
        loaded_.settings.secure = said_.is_secure && said_.is_secure(loaded_.settings);
        loaded_.settings.stores_users = said_.stores_users && said_.stores_users(loaded_.settings);
        return std::move(loaded_);
    }

private:
    void problem(const std::string& where, const std::string& what) {
        loaded_.problems.push_back(where + ": " + what);
    }
    void problem_at(uint32_t line, std::string what) { in_file_.emplace(line, std::move(what)); }
    std::string place(uint32_t line) const { return said_.file->path + ":" + std::to_string(line); }

    static bool is_known(const std::string& variable) {
        constexpr std::string_view kOfCommands[] = {
            "PASSWORD", "SOURCE_PASSWORD", "BACKUP_PASSPHRASE", "PROFILE",
            "LOCK",     "TOKEN",           "SECRET_KEY",        "BRIDGE_PASSWORD"};
        return std::ranges::count(kOfCommands, variable.substr(kVariables.size())) > 0 ||
               std::ranges::any_of(rows(),
                                   [&](const Row& r) { return environment_of(r) == variable; });
    }
    void unknown_variable(const std::string& variable) {
        const Row* meant = find_row(nearest(variable.substr(kVariables.size())));
        problem(variable, "there is no such setting" +
                              (meant ? "; did you mean " + environment_of(*meant) + "?" : ""));
        if (meant) meant_.insert(meant->name);
    }

    void take(size_t row, const std::string& text, Source source, const std::string& where) {
        const std::string name = rows()[row].name;
        if (auto done = set(rows()[row], loaded_.settings, text); !done) {
            loaded_.doubted.insert(name);
            return problem(where, done.error().context);
        }
        loaded_.doubted.erase(name);
        loaded_.origins[row] = {source, where};
    }

    // A line that is no TOML is told and passed over, so that the others are told, too.
    void read_file(const Said::File& file) {
        std::string text = file.text;
        uint32_t passed = 0;
        bool whole = false;
        for (size_t tries = 0; tries < kBrokenLinesMax && !whole; ++tries) {
            const auto parsed = toml::parse(text);
            if (parsed) {
                read_table(parsed.table());
                whole = true;
                break;
            }
            const uint32_t line = parsed.error().source().begin.line;
            if (line <= passed) break;  // it is what was told already that ends here
            const std::string name = name_on(text, line);
            std::string why(parsed.error().description());
            if (const Row* row = find_row(find_row(name) ? name : nearest(name)))
                why = std::string(row->name) + " cannot be read: " + why + "; it takes " +
                      range_of(*row) + ", in quotes unless it is a plain number, true or false";
            problem_at(line, why);
            if (name.empty()) break;
            doubt(name);
            if (text.find("[users") < bounds(text, line).first) loaded_.doubted.insert(kUsers);
            blank(text, line);
            passed = line;
        }
        if (!whole) {  // what else was said is not known
            for (const Row& row : rows())
                loaded_.doubted.insert(row.name);
            loaded_.doubted.insert(kUsers);
        }
        for (auto& [line, what] : in_file_)
            problem(place(line), what);
    }

    // Empty for the head of a table: without it what follows would be taken for something else.
    static std::string name_on(const std::string& text, uint32_t line) {
        const auto [begin, end] = bounds(text, line);
        const std::string broken = text.substr(begin, end - begin);
        const size_t name = std::min(broken.find_first_not_of(" \t"), broken.size());
        if (name == broken.size() || broken[name] == '[') return "";
        return broken.substr(name, broken.find_first_of(" \t=", name) - name);
    }
    static void blank(std::string& text, uint32_t line) {
        const auto [begin, end] = bounds(text, line);
        text.erase(begin, end - begin);
    }
    // Of line 1 and on; empty behind the last.
    static std::pair<size_t, size_t> bounds(const std::string& text, uint32_t line) {
        size_t begin = 0;
        for (uint32_t at = 1; at < line && begin < text.size(); ++at)
            begin = std::min(text.find('\n', begin), text.size() - 1) + 1;
        return {begin, std::min(text.find('\n', begin), text.size())};
    }

    void read_table(const toml::table& table) {
        for (const auto& [key, value] : table)
            read_key(std::string(key.str()), value, key.source().begin.line);
    }

    void read_key(const std::string& name, const toml::node& value, uint32_t line) {
        if (name == kUsers) return read_users(value, line);
        if (const auto* issuers = value.as_table(); issuers && name == "oidc") {
            for (const auto& [label, table] : *issuers)
                read_issuer(std::string(label.str()), table, label.source().begin.line);
            return;
        }
        const Row* row = find_row(name);
        if (!row) return unknown(name, line);
        const auto text = text_for(*row, value);
        const auto done = text ? set(*row, loaded_.settings, *text)
                               : fail(Errc::InvalidArgument, "takes " + range_of(*row));
        if (!done) {
            problem_at(line, name + " " + done.error().context);
            return doubt(name);
        }
        loaded_.origins[static_cast<size_t>(row - rows().data())] = {Source::File, place(line)};
    }

    // The console signs in only at oidc-issuer, so a further issuer has no client.
    void read_issuer(const std::string& label, const toml::node& node, uint32_t line) {
        const std::string title = "[oidc." + label + "] ";
        const auto* table = node.as_table();
        if (!table || !names::is_label(label))
            return problem_at(line, title + "must be a table whose name has a-z, 0-9, - and _");
        Settings own;
        for (const auto& [key, value] : *table) {
            const std::string name(key.str());
            const Row* row = find_row("oidc-" + name);
            const auto text = row ? text_for(*row, value) : std::nullopt;
            const uint32_t at = key.source().begin.line;
            if (!row || name.starts_with("client-") || name == "scopes")
                problem_at(at, title + "has no setting '" + name +
                                   "'. It takes the settings oidc-* without that prefix, except "
                                   "client-id, client-secret and scopes");
            else if (!text)
                problem_at(at, title + name + " takes " + range_of(*row));
            else if (const auto done = set(*row, own, *text); !done)
                problem_at(at, title + name + " " + done.error().context);
        }
        if (own.oidc.issuer.empty() || own.oidc.audiences.empty())
            problem_at(line, title + "needs issuer and audiences");
        if (own.oidc.is_open_by_chance())
            problem_at(line,
                       title +
                           "gives a role to the group *, which is anybody with a token of the "
                           "issuer. Add require = \"CLAIM=VALUE\", or admit-everyone = true");
        loaded_.settings.further_issuers[label] = std::move(own.oidc);
    }

    void unknown(const std::string& name, uint32_t line) {
        if (const auto instead = instead_of(name); !instead.empty())
            return problem_at(line, "there is no setting '" + name + "': " + std::string(instead));
        const Row* meant = find_row(nearest(name));
        if (!meant)
            return problem_at(line,
                              "there is no setting '" + name + "'; asterias config lists them all");
        problem_at(line, "there is no setting '" + name + "'; did you mean " + meant->name + " (" +
                             range_of(*meant) + ")?");
        meant_.insert(meant->name);
    }

    // What is meant to be set is not known, and may not be what it is by default.
    void doubt(const std::string& name) {
        loaded_.doubted.insert(find_row(name) ? name : nearest(name));
    }

    // The value is never told: it may be a password that somebody forgot to hash.
    void read_users(const toml::node& value, uint32_t line) {
        const auto* users = value.as_table();
        if (!users) {
            loaded_.doubted.insert(kUsers);
            return problem_at(line, "[users] must be a table of names and hashes");
        }
        for (const auto& [key, hash] : *users) {
            const auto* text = hash.as_string();
            const auto parsed = runtime::parse_password_hash(text ? text->get() : "");
            const std::string name(key.str());
            if (parsed && !name.empty()) {
                loaded_.settings.users[name] = *parsed;
                continue;
            }
            loaded_.doubted.insert(kUsers);
            problem_at(key.source().begin.line,
                       parsed ? "a user in [users] has no name"
                              : "the value of user '" + name + "' " + parsed.error().context);
        }
    }

    const Said& said_;
    Loaded loaded_;
    std::multimap<uint32_t, std::string> in_file_;  // problems, by line
    std::set<std::string> meant_;                   // by names that there are not
};

// What keeps strangers out may change while a node runs, and come, but not go.
std::vector<std::string> lost_protection(const Settings& running, const Settings& next) {
    std::vector<std::string> lost;
    if (!running.users.empty() && next.users.empty())
        lost.push_back("[users] is empty, but only a restart can remove the last user");
    if (!running.tls_client_ca.empty() && next.tls_client_ca.empty())
        lost.push_back("tls-client-ca is missing, but only a restart can remove it");
    if (running.tls_cert.empty() != next.tls_cert.empty())
        lost.push_back("tls-cert: only a restart can turn TLS on or off");
    return lost;
}

std::string quoted(const std::string& text) {
    constexpr char kHex[] = "0123456789abcdef";
    std::string out = "\"";
    for (const char c : text) {
        const auto byte = static_cast<unsigned char>(c);
        if (byte < 0x20 || byte == 0x7f) {
            out += std::string("\\u00") + kHex[byte >> 4] + kHex[byte & 15];
        } else {
            if (c == '"' || c == '\\') out += '\\';
            out += c;
        }
    }
    return out + "\"";
}

bool is_plain(const Row& row, const std::string& text) {
    return row.kind == Kind::Flag || row.kind == Kind::Signed ||
           (row.kind == Kind::Number && text.find_first_not_of("0123456789") == text.npos);
}

std::string changed_by(const Row& row) {
    if (row.change == Change::Running) return "SIGHUP, `CONFIG SET`";
    return row.change == Change::Hangup ? "SIGHUP" : "";
}

std::string written(const Row& row, const Settings& settings) {
    const std::string text = get(row, settings);
    return is_plain(row, text) ? text : quoted(text);
}

}  // namespace

Loaded load(const Said& said) {
    Loaded loaded = Loader(said).read();
    for (std::string& problem : contradictions(loaded))
        loaded.problems.push_back(std::move(problem));
    return loaded;
}

Reloaded reload(const Said& said, const Loaded& running) {
    Loaded fresh = with_cluster(Loader(said).read(), running.cluster, Moment::Start);
    Reloaded result{running, {}};
    Loaded& mixed = result.loaded;
    mixed.problems = std::move(fresh.problems);
    if (!mixed.problems.empty()) return result;
    for (size_t i = 0; i < rows().size(); ++i) {
        const Row& row = rows()[i];
        const std::string text = get(row, fresh.settings), now = get(row, running.settings);
        if (row.change != Change::Restart) {
            const auto done = set(row, mixed.settings, text);
            CHECK(done, "what was set once can be set again");
            mixed.origins[i] = fresh.origins[i];
        } else if (text != now) {
            const std::string& where = fresh.origins[i].where;
            result.waiting.push_back(std::string(row.name) + " is " +
                                     written(row, running.settings) + " until a restart, then " +
                                     written(row, fresh.settings) +
                                     (where.empty() ? "" : " (" + where + ")"));
        }
    }
    mixed.settings.users = std::move(fresh.settings.users);
    // An issuer that is gone or replaced gives no role from now on.
    for (auto& [label, now] : mixed.settings.further_issuers) {
        const auto found = fresh.settings.further_issuers.find(label);
        const bool stays = found != fresh.settings.further_issuers.end();
        if (stays) found->second.ca = now.ca;
        now.roles = stays && found->second.issuer == now.issuer ? found->second.roles : "";
    }
    if (mixed.settings.further_issuers != fresh.settings.further_issuers)
        result.waiting.emplace_back("only the roles of [oidc.NAME] change before a restart");
    mixed.unused = with_cluster(mixed, running.cluster, Moment::Running).unused;
    mixed.problems = contradictions(mixed);
    for (std::string& problem : lost_protection(running.settings, mixed.settings))
        mixed.problems.push_back(std::move(problem));
    return result;
}

std::string print(const Loaded& loaded) {
    std::string out;
    const char* group = "";
    for (size_t i = 0; i < rows().size(); ++i) {
        const Row& row = rows()[i];
        if (std::string_view(group) != row.group) {
            group = row.group;
            out += std::string(out.empty() ? "" : "\n") + "# " + group + "\n";
        }
        const auto& origin = loaded.origins[i];
        out += std::string(row.name) + " = " + written(row, loaded.settings) + "  # " +
               (origin.source == Source::Default ? "default" : origin.where) + "\n";
    }
    for (const auto& [label, one] : loaded.settings.further_issuers)
        out += "\n# The table [oidc." + label + "] has the further issuer " + quoted(one.issuer);
    out += "\n# Users of the Redis port; their hashes are not shown:";
    for (const auto& [name, hash] : loaded.settings.users)
        out += " " + quoted(name);
    return out + (loaded.settings.users.empty() ? " none, so it needs no password\n" : "\n");
}

std::string document() {
    const Settings defaults;
    std::string out =
        "# Configuration\n"
        "\n"
        "This page lists the settings of a node. You can give each setting as a key in the TOML\n"
        "file that `asterias serve --config FILE` reads (`resp-port`), as a flag (`--resp-port`)\n"
        "or as an environment variable (`ASTERIAS_RESP_PORT`). A flag overrides the environment,\n"
        "the environment overrides the file, and the file overrides the default. In the file, a\n"
        "list that is separated by commas can also be an array.\n"
        "`asterias config --markdown` prints this page.\n"
        "\n"
        "- `asterias config set NAME VALUE` stores a value in the cluster, where it replaces the\n"
        "  default on all nodes. A setting marked *SIGHUP* takes effect at once, and any other\n"
        "  setting after a restart. The command refuses settings that belong to one machine:\n"
        "  all text settings, and the settings under Node except `cache` and `memtable-mib`.\n"
        "- `asterias check-config FILE` lists the errors in a settings file. `asterias config`\n"
        "  shows the value of each setting, and where that value comes from.\n"
        "- On a node with little memory, [some defaults are lower](../operate/memory.md).\n"
        "- Sizes are written like `64KiB`, `16MiB` or `1GiB`, or as a number of bytes. Times are\n"
        "  written like `300ms`, `5s`, `2min` or `1h`.\n"
        "- A node reloads the settings marked *SIGHUP* when it receives that signal. Only a\n"
        "  restart can turn TLS on or off, remove `tls-client-ca`, or remove the last user.\n"
        "- The Redis command `CONFIG GET` shows all settings. `CONFIG SET` changes a setting that\n"
        "  is marked `CONFIG SET`. A setting that Redis has too changes on all nodes, and any\n"
        "  other only on the node that receives the command, until its next restart or SIGHUP.\n";
    const char* group = "";
    for (const Row& row : rows()) {
        if (std::string_view(group) != row.group) {
            group = row.group;
            out += std::string("\n## ") + group +
                   "\n\n| name | default | range | changed by | description |\n"
                   "|---|---|---|---|---|\n";
        }
        const std::string value = &row == find_row("shards") ? "" : get(row, defaults);
        out += std::string("| `") + row.name + "` | " + (value.empty() ? "" : "`" + value + "`") +
               " | " + range_of(row) + " | " + changed_by(row) + " | " + row.what + " |\n";
    }
    out +=
        "\n"
        "## Users\n"
        "\n"
        "The table `[users]` of the settings file maps each user name to the password hash that\n"
        "`asterias user hash` prints. A node reloads the table on SIGHUP. `AUTH password` without\n"
        "a name logs in as the user `default`. Open Redis connections and event streams keep\n"
        "their user and rights when the table changes. The setting `read-only-users` names the\n"
        "users that may only read. [Users that the cluster stores](../operate/users.md) need no\n"
        "settings file.\n"
        "\n"
        "```toml\n"
        "[users]\n"
        "default = \"scrypt$14$8$1$...\"\n"
        "orders = \"scrypt$14$8$1$...\"\n"
        "```\n"
        "\n"
        "## Further issuers\n"
        "\n"
        "Each table `[oidc.NAME]` of the settings file adds an issuer of tokens to `oidc-issuer`.\n"
        "It takes the settings `oidc-*` without that prefix, except `client-id`, `client-secret`\n"
        "and `scopes`. Its users are called `oidc-NAME:USER`. SIGHUP reloads its `roles`.\n"
        "\n"
        "```toml\n"
        "[oidc.ci]\n"
        "issuer = \"https://token.actions.githubusercontent.com\"\n"
        "audiences = \"asterias\"\n"
        "require = \"repository=acme/shop, ref=refs/heads/main\"\n"
        "roles = \"*=app:shop\"\n"
        "```\n";
    return out;
}

}  // namespace asterias::config
