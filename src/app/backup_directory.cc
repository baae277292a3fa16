#include "app/backup_directory.h"

#include <algorithm>
#include <csignal>
#include <ctime>
#include <fnmatch.h>
#include <set>
#include <sstream>
#include <sys/stat.h>
#include <unistd.h>

#include "app/secret.h"

namespace asterias::app {
namespace {

constexpr const char* kHeader = "asterias-backups";
// Files with other names are not ours, and are neither read nor deleted.
constexpr const char* kManifestNames = "manifests/2[0-9][0-9][0-9]-*.[0-9][0-9][0-9]";
constexpr const char* kChunkNames = "chunks/[0-9a-f][0-9a-f]/[0-9a-f][0-9a-f]*-[0-9]*";
constexpr size_t kChunkBytesMost = 32 * 1024 * 1024;  // a chunk may end with the largest value
constexpr size_t kFetchChunks = 256;
constexpr uint64_t kFetchBytes = 128 * 1024 * 1024;
constexpr time_t kLockSeconds = 24 * 3600;

bool matches(const std::string& pattern, const std::string& name) {
    return ::fnmatch(pattern.c_str(), name.c_str(), FNM_PATHNAME) == 0;
}

std::string manifest_file(const std::string& id) { return "manifests/" + id; }

// Where a process ID has its meaning.
std::string this_machine() {
    char host[256] = {};
    ::gethostname(host, sizeof host - 1);
    struct stat space{};
    ::stat("/proc/self/ns/pid", &space);
    return host + ("-" + std::to_string(space.st_ino));
}

// Empty if none was given, and none is needed.
Result<std::string> passphrase_of(const BackupOptions& options, bool needed, bool is_new) {
    std::optional<std::string> words;
    if (!options.passphrase_file.empty()) {
        words = TRY(secret_in(options.passphrase_file));
    } else if (const char* set = ::getenv("ASTERIAS_BACKUP_PASSPHRASE")) {
        words = set;
    } else if (!needed) {
        return "";
    } else {
        words = ask_secret("Passphrase of the backups");
        if (words && is_new && ask_secret("The same passphrase again") != words)
            return fail(Errc::InvalidArgument, "the two passphrases differ");
    }
    if (!words)
        return fail(Errc::Conflict,
                    "encrypted backups need a passphrase. Use --passphrase-file FILE, or set "
                    "ASTERIAS_BACKUP_PASSPHRASE");
    if (words->empty()) return fail(Errc::InvalidArgument, "the passphrase is empty");
    return *words;
}

}  // namespace

std::string backup_id(uint64_t began_ms) {
    const auto second = static_cast<time_t>(began_ms / 1000);
    std::tm utc{};
    char text[32];
    std::strftime(text, sizeof text, "%F-%H%M%S.", ::gmtime_r(&second, &utc));
    return text + std::to_string(1000 + began_ms % 1000).substr(1);
}

Result<std::unique_ptr<BackupDirectory>> BackupDirectory::open(const BackupOptions& options,
                                                               Use use) {
    std::unique_ptr<BackupDirectory> self(new BackupDirectory);
    self->target_ = options.target;
    self->store_ = TRY(open_store(options.target));
    TRY(self->unseal(options, use));
    if (use != Use::Read) TRY(self->lock(use));
    const auto files = TRY(self->store_->list("manifests"));
    for (const auto& [name, size] : files)
        if (matches(kManifestNames, name)) self->ids_.push_back(name.substr(name.find('/') + 1));
    return self;
}

BackupDirectory::~BackupDirectory() {
    if (!lock_.empty()) std::ignore = store_->remove({lock_});  // or it becomes stale
}

std::unexpected<Error> BackupDirectory::about(const std::string& file, const Error& error) const {
    const Errc code = error.code == Errc::NotFound ? Errc::Corrupt : error.code;
    if (code != Errc::Corrupt && code != Errc::Unsupported) return std::unexpected(error);
    return fail(code, target_ + (target_.ends_with('/') ? "" : "/") + file + ": " + error.context);
}

Result<> BackupDirectory::unseal(const BackupOptions& options, Use use) {
    const auto stored = store_->get(kHeader);
    std::string passphrase;
    if (stored) {
        header_ = *stored;
        const auto encrypted = archive::Seal::is_encrypted(header_);
        if (!encrypted) return about(kHeader, encrypted.error());
        if (options.encrypt && !*encrypted)
            return fail(Errc::Conflict, target_ + " is not encrypted; use a new directory");
        passphrase = TRY(passphrase_of(options, *encrypted, false));
    } else {
        if (stored.error().code != Errc::NotFound) return about(kHeader, stored.error());
        TRY(list_chunks());
        if (!std::exchange(chunks_, {})->empty()) return about(kHeader, stored.error());
        if (use != Use::Add)
            return fail(Errc::InvalidArgument, "there are no backups in " + target_);
        passphrase = TRY(passphrase_of(options, options.encrypt, true));
        header_ = archive::Seal::new_header(passphrase);
        TRY(store_->publish(kHeader, header_));
    }
    seal_ = TRY(archive::Seal::of(header_, passphrase));
    return {};
}

// Each command writes its lock before it looks at the others, so at least one of two sees both.
Result<> BackupDirectory::lock(Use use) {
    const std::string own = use == Use::Add ? "locks/backup" : "locks/prune";
    const time_t now = std::time(nullptr);
    lock_ =
        own + "_" + std::to_string(now) + "_" + std::to_string(::getpid()) + "_" + this_machine();
    TRY(store_->put(lock_, Bytes::literal("\n")));
    TRY(store_->flush());
    Store::Names stale;
    const auto locks = TRY(store_->list("locks"));
    for (const auto& [name, size] : locks) {
        std::istringstream words(name);
        std::string kind, machine;
        time_t since = 0;
        pid_t process = 0;
        char separator = 0;
        std::getline(words, kind, '_') >> since >> separator >> process >> separator >> machine;
        if (!words || process <= 0 || name == lock_ || name.ends_with(kPartial) ||
            (kind != "locks/backup" && kind != "locks/prune"))
            continue;
        if (machine == this_machine() ? ::kill(process, 0) != 0 && errno == ESRCH
                                      : since < now - kLockSeconds)
            stale.push_back(name);
        else if (use == Use::Prune || kind != own)
            return fail(Errc::Conflict, "a " + kind.substr(kind.find('/') + 1) + " is running in " +
                                            target_ +
                                            ". Try again later. If it was killed, delete " + name);
    }
    return store_->remove(stale);
}

Result<std::string> BackupDirectory::find(const std::string& wanted) const {
    if (ids_.empty())
        return fail(Errc::InvalidArgument, "there is no complete backup in " + target_);
    if (wanted.empty() || wanted == "latest") return ids_.back();
    const auto begins = [&](const std::string& id) { return id.starts_with(wanted); };
    const auto count = std::ranges::count_if(ids_, begins);
    if (count == 1) return *std::ranges::find_if(ids_, begins);
    return fail(Errc::InvalidArgument,
                (count ? "several backups begin with '" : "there is no backup '") + wanted +
                    "'; see asterias backup list " + target_);
}

Result<> BackupDirectory::fetch_manifests() {
    fetched_.clear();
    std::ranges::transform(ids_, std::back_inserter(fetched_), manifest_file);
    return store_->fetch(fetched_);
}

Result<archive::Manifest> BackupDirectory::manifest(const std::string& id) {
    fetched_.clear();
    auto found = [&]() -> Result<archive::Manifest> {
        const Bytes stored = TRY(store_->get(manifest_file(id)));
        return archive::decode_manifest(TRY(seal_.open(stored, kStoredFileBytesMost)));
    }();
    if (found && found->id != id) found = fail(Errc::Corrupt, "it is that of backup " + found->id);
    if (!found) return about(manifest_file(id), found.error());
    return found;
}

Result<> BackupDirectory::list_chunks() {
    if (chunks_) return {};
    chunks_ = TRY(store_->list("chunks"));
    std::erase_if(*chunks_, [](const auto& file) { return !matches(kChunkNames, file.first); });
    return {};
}

Result<> BackupDirectory::check_present(std::span<const archive::Chunk> chunks) {
    TRY(list_chunks());
    for (const archive::Chunk& chunk : chunks)
        if (const auto at = chunks_->find(chunk.file());
            at == chunks_->end() || at->second != chunk.stored_bytes)
            return about(chunk.file(), {Errc::Corrupt, "it is missing or has another size"});
    return {};
}

Result<std::vector<kv::Item>> BackupDirectory::read(std::span<const archive::Chunk> chunks) {
    const archive::Chunk& chunk = chunks.front();
    if (!std::ranges::count(fetched_, chunk.file())) {
        fetched_.clear();
        for (uint64_t i = 0, bytes = 0;
             i < std::min(chunks.size(), kFetchChunks) && bytes < kFetchBytes; ++i) {
            fetched_.push_back(chunks[i].file());
            bytes += chunks[i].stored_bytes;
        }
        TRY(store_->fetch(fetched_));
    }
    auto items = [&]() -> Result<std::vector<kv::Item>> {
        const Bytes stored = TRY(store_->get(chunk.file()));
        const Bytes content = TRY(seal_.open(stored, kChunkBytesMost));
        if (seal_.digest(content) != chunk.digest)
            return fail(Errc::Corrupt, "it has the content of another file");
        return kv::decode_items(content);
    }();
    if (items && items->size() != chunk.items)
        items = fail(Errc::Corrupt, "it does not match its backup");
    if (!items) return about(chunk.file(), items.error());
    return items;
}

Result<archive::Chunk> BackupDirectory::add(const Bytes& content, uint64_t items) {
    TRY(list_chunks());
    archive::Chunk chunk{seal_.digest(content), 0, items};
    const std::string stem = chunk.stem();
    for (auto at = chunks_->lower_bound(stem); at != chunks_->end() && at->first.starts_with(stem);
         ++at) {
        chunk.stored_bytes = at->second;
        if (at->first == chunk.file()) return chunk;
    }
    const Bytes stored = seal_.close(content);
    chunk.stored_bytes = stored.size();
    TRY(store_->put(chunk.file(), stored));
    (*chunks_)[chunk.file()] = stored.size();
    written_bytes_ += stored.size();
    return chunk;
}

// It looks again at what is there: a prune may have taken the lock for stale, or another first
// backup may have replaced the header.
Result<> BackupDirectory::commit(const archive::Manifest& manifest) {
    TRY(store_->flush());
    chunks_.reset();
    for (const archive::Keyspace& keyspace : manifest.keyspaces)
        if (const auto there = check_present(keyspace.chunks); !there)
            return fail(Errc::Io, there.error().context);
    TRY(store_->fetch({kHeader}));
    if (store_->get(kHeader).value_or(Bytes()) != header_)
        return fail(Errc::Io, "another command has created " + target_ + " at the same time");
    const Bytes content = encode(manifest);
    if (content.size() > kStoredFileBytesMost)
        return fail(Errc::Limit, "the list of chunks exceeds 1 GiB");
    const Bytes stored = seal_.close(content);
    written_bytes_ += stored.size();
    return store_->publish(manifest_file(manifest.id), stored);
}

Result<uint64_t> BackupDirectory::prune(const std::vector<std::string>& doomed, bool dry_run) {
    TRY(list_chunks());
    Store::Sizes chunks = *std::exchange(chunks_, {});
    Store::Sizes manifests = TRY(store_->list("manifests"));
    std::set<std::string> named;
    std::ranges::transform(doomed, std::inserter(named, named.end()), manifest_file);
    std::erase_if(manifests, [&](const auto& file) {
        return !named.contains(file.first) &&
               !matches(kManifestNames + ("*" + std::string(kPartial)), file.first);
    });
    for (const std::string& id : ids_) {
        if (named.contains(manifest_file(id))) continue;
        const auto kept = manifest(id);
        if (!kept) {  // it may need any chunk
            chunks.clear();
            break;
        }
        for (const archive::Keyspace& keyspace : kept->keyspaces)
            for (const archive::Chunk& chunk : keyspace.chunks)
                chunks.erase(chunk.file());
    }
    uint64_t bytes = 0;
    for (const auto* files : {&manifests, &chunks}) {
        Store::Names names;
        for (const auto& [name, size] : *files) {
            names.push_back(name);
            bytes += size;
        }
        if (!dry_run) TRY(store_->remove(names));
    }
    return bytes;
}

}  // namespace asterias::app
