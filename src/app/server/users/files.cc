#include "app/server/users/files.h"

#include <algorithm>
#include <cstdio>
#include <fcntl.h>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include "app/config/reset_file.h"
#include "client/console/text_file.h"
#include "core/users/rules.h"
#include "runtime/epoll/password.h"

namespace asterias::app {
namespace {

std::unexpected<Error> file_error(const std::string& path, int number) {
    return fail(Errc::InvalidArgument, path + ": " + std::generic_category().message(number));
}

Result<std::string> read_small_file(const std::string& path) {
    const int file = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (file < 0) return file_error(path, errno);
    struct stat about{};
    const size_t bytes = ::fstat(file, &about) == 0 ? static_cast<size_t>(about.st_size) : 0;
    std::string text(std::min(bytes, users::kAclFileBytesMax) + 1, '\0');
    const ssize_t size = ::read(file, text.data(), text.size());
    const int number = size < 0 ? errno : EFBIG;
    ::close(file);
    if (size < 0 || size == std::ssize(text)) return file_error(path, number);
    text.resize(static_cast<size_t>(size));
    return text;
}

// A reader sees the old content or the new one.
Result<void> replace_small_file(const std::string& path, const std::string& text) {
    const std::string aside = path + ".new";
    ::unlink(aside.c_str());
    const int file = ::open(aside.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (file < 0) return file_error(aside, errno);
    errno = ENOSPC;  // for a short write
    const bool is_done = ::write(file, text.data(), text.size()) == std::ssize(text) &&
                         ::fsync(file) == 0 && std::rename(aside.c_str(), path.c_str()) == 0;
    const int number = errno;
    ::close(file);
    return is_done ? Result<void>() : file_error(path, number);
}

// Appends the rules that stand for >password or <password. `hashes` are those of the user. Kafka's
// tools store a password once for each mechanism, so several hashes may have to be removed.
Result<void> hash_rule(std::string_view rule, std::vector<runtime::PasswordHash>& hashes,
                       std::vector<std::string>& rules) {
    const std::string_view password = rule.substr(1);
    if (rule[0] == '<') {
        const size_t before = rules.size();
        for (const runtime::PasswordHash& hash : hashes)
            if (runtime::matches(hash, password)) rules.push_back("!" + runtime::describe(hash));
        if (rules.size() == before) rules.emplace_back("!scrypt$none");
        return {};
    }
    auto known = std::ranges::find_if(hashes, [password](const runtime::PasswordHash& hash) {
        return !hash.has_only_scram && runtime::matches(hash, password);
    });
    if (known == hashes.end())
        known = hashes.insert(known, TRY(runtime::hash_password(password, hashes)));
    else
        *known = runtime::with_scram(*known, password, hashes);
    rules.push_back("#" + runtime::describe(*known));
    return {};
}

std::vector<runtime::PasswordHash> hashes_of(const edge::AccountPtr& account) {
    std::vector<runtime::PasswordHash> hashes;
    for (const std::string& text : account ? account->user.passwords : std::vector<std::string>())
        if (auto hash = runtime::parse_stored_hash(text)) hashes.push_back(std::move(*hash));
    return hashes;
}

// A plain SHA-256 is left to the rules, which refuse a wrong one in the words of Redis.
bool is_wrong_hash(std::string_view rule) {
    const bool has_parts =
        rule.starts_with('#') &&
        (rule.starts_with("#scr") || rule.contains(',') || users::is_imported_hash(rule.substr(1)));
    return has_parts && !runtime::parse_stored_hash(rule.substr(1));
}

std::string folder_of_pages(const std::string& directory) { return directory + "/users"; }

Result<void> sync_folder(const std::string& path) {
    const int folder = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder < 0) return file_error(path, errno);
    const int number = ::fsync(folder) == 0 ? 0 : errno;
    ::close(folder);
    return number == 0 ? Result<void>() : file_error(path, number);
}

}  // namespace

Result<users::Change> with_hashes(users::Change change, const edge::Directory& known,
                                  const std::atomic<bool>& stops) {
    for (users::Edit& edit : change.edits) {
        std::vector<runtime::PasswordHash> hashes = hashes_of(known.find(edit.name));
        size_t computed = 0;
        for (std::string& rule : std::exchange(edit.rules, {})) {
            if (is_wrong_hash(rule) && users::is_imported_hash(rule.substr(1)))
                return fail(Errc::InvalidArgument,
                            "the password hash of user '" + users::without_secret(edit.name) +
                                "' does not have the form of RabbitMQ or Mosquitto");
            if (is_wrong_hash(rule))
                return fail(Errc::InvalidArgument,
                            "Error in ACL SETUSER modifier '#(redacted)': this is no hash of "
                            "asterias user hash");
            if (!rule.starts_with('>') && !rule.starts_with('<')) {
                edit.rules.push_back(std::move(rule));
                continue;
            }
            if (++computed > 2 * users::kUserPasswordsMax)
                return fail(Errc::Limit,
                            "a user may have at most 8 passwords (user-passwords-max)");
            if (stops) return fail(Errc::Closed, "nothing was done: this node is stopping");
            TRY(hash_rule(rule, hashes, edit.rules));
        }
    }
    return change;
}

Result<users::Change> read_acl_file(const std::string& path) {
    const auto text = plain_text(TRY(read_small_file(path)));
    if (!text) return fail(Errc::InvalidArgument, path + " " + text.error().context);
    auto change = users::parse_acl_file(*text);
    if (!change) return fail(Errc::InvalidArgument, path + ", " + change.error().context);
    change->removes_others = true;
    return change;
}

Result<void> write_acl_file(const std::string& path, const users::Table& table) {
    return replace_small_file(path, users::acl_file_of(table));
}

users::Pages read_page_files(const std::string& directory) {
    users::Pages pages;
    for (size_t number = 0; number < users::kPages; ++number) {
        const std::string path = folder_of_pages(directory) + "/" + std::to_string(number);
        Bytes page = Bytes::copy(read_small_file(path).value_or(""));
        if (users::is_whole_page(page, number)) pages[number] = std::move(page);
    }
    return pages;
}

Result<void> write_page_files(const std::string& directory, const users::Pages& pages) {
    if (pages.empty()) return {};
    const std::string folder = folder_of_pages(directory);
    if (::mkdir(folder.c_str(), 0700) == 0) TRY(sync_folder(directory));
    for (const auto& [number, page] : pages)
        TRY(replace_small_file(folder + "/" + std::to_string(number), page.str()));
    return sync_folder(folder);
}

std::optional<Result<users::Change>> take_reset_request(const std::string& directory) {
    const std::string path = directory + config::kResetRequestFile;
    struct stat about{};
    if (::lstat(path.c_str(), &about) != 0) return std::nullopt;
    const auto text = read_small_file(path);
    // The command line withdraws its request by removing the file.
    if (::unlink(path.c_str()) != 0) return std::nullopt;
    if (!S_ISREG(about.st_mode) || (about.st_uid != ::geteuid() && about.st_uid != 0))
        return fail(Errc::InvalidArgument, "only root and the user that runs the node may do this");
    if (!text) return std::unexpected(text.error());
    const std::vector<std::string> words = users::split_rules(*text);
    if (words.size() != 2) return fail(Errc::InvalidArgument, path + " is not a request");
    return users::Change{{{users::Edit::Kind::SetUser,
                           words[0],
                           {"on", "resetpass", "#" + words[1], "role=admin", "connections-max=0",
                            "commands-per-second=0"}}}};
}

Result<void> answer_reset_request(const std::string& directory, const std::string& error) {
    return replace_small_file(directory + config::kResetAnswerFile, error);
}

}  // namespace asterias::app
