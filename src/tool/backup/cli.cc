#include "base/units/units.h"
#include "client/console/version.h"
#include "proto/cli/command.h"
#include "tool/backup/backup.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app {
namespace {

std::string check_rate(std::string& text) {
    if (text.ends_with("/s")) text.resize(text.size() - 2);
    const auto bytes = units::bytes_of(text);
    if (!bytes || (*bytes && *bytes < 64 * 1024))
        return "takes a size from 64KiB, such as 100MiB, or 0 for no limit, not '" + text + "'";
    text = std::to_string(*bytes);
    return "";
}

void add_upkeep_operations(cli::Command& backup, BackupOptions& options) {
    auto& list = backup.add("list", "List the backups in a directory, the newest one last",
                            "Exit code 4 if the description of a backup cannot be read.\n"
                            "Example: asterias backup list /mnt/backups");
    as_backup_command(list, options, list_backups);
    auto& verify = backup.add("verify", "Read all files of the backups, and check them",
                              "Exit code 4 if a file is missing or damaged.\n"
                              "Example: asterias backup verify /mnt/backups");
    as_backup_command(verify, options, verify_backups);
    verify.option("--id", options.id, "Check only this backup, or `latest`").not_empty();
    auto& prune = backup.add(
        "prune", "Delete old backups, and the files that no backup needs",
        "Without options, only what interrupted backups left behind is deleted.\n"
        "In a directory without any backup, nothing is deleted.\n"
        "Exit code 4 if a backup that would stay is damaged, and 5 if a backup is running.\n"
        "Example: asterias backup prune /mnt/backups --keep 7");
    as_backup_command(prune, options, prune_backups);
    prune.option("--id", options.id, "Delete this backup").not_empty();
    prune.option("--keep", options.keep, "Keep this number of the newest backups of each cluster")
        .range(1, 1'000'000)
        .excludes("--id");
    prune
        .option("--keep-days", options.keep_days,
                "Keep the backups of this number of days, and the newest one of each cluster")
        .range(1, 100'000)
        .excludes("--id");
    prune.option("--dry-run", options.dry_run, "Only show what would be deleted");
}

}  // namespace

void as_backup_command(cli::Command& command, BackupOptions& options,
                       std::function<Result<int>(const BackupOptions&, const Caller&)> run) {
    const bool is_operation = command.parent->parent != nullptr;
    command
        .option("directory", options.target,
                "Directory of the backups, or rclone:REMOTE:PATH for remote storage such as S3")
        .required(is_operation);
    command
        .option("--passphrase-file", options.passphrase_file,
                "File whose first line is the passphrase of encrypted backups; by default, "
                "ASTERIAS_BACKUP_PASSPHRASE is used, or you are asked on the terminal")
        .not_empty();
    command
        .option("--store-timeout", options.store_timeout_s,
                "Seconds that one call of rclone may take; a call transfers about 128 MiB")
        .shows_default()
        .time_in(seconds(1))
        .range(1, 1'000'000);
    command.json(options.link.json);
    command.run = [&command, &options, run = std::move(run)] {
        const Caller caller{command.name == "restore" ? "restore" : "backup", "--node",
                            options.link.json};
        const Result<int> code = run(options, caller);
        if (code) return *code;
        if (code.error().code != Errc::Corrupt) return print_error(caller, code.error());
        return caller.fail(kCheckFailed, code.error().context);
    };
}

void add_cluster_options(cli::Command& command, BackupOptions& options) {
    command
        .option("--rate", options.rate, "Bytes per second, before compression, or 0 for no limit")
        .type("TEXT")
        .by_default(units::text_of_bytes(options.rate))
        .check(check_rate);
    command.option(
        "--http", options.http,
        "HOST:PORT of a node's HTTP port, if it is reached at another port than it listens on");
    add_link_options(command, options.link);
}

void declare_backup(cli::Command& command) {
    auto& options = command.state<BackupOptions>();
    as_backup_command(command, options, take_backup);
    command.option("--encrypt", options.encrypt,
                   "Encrypt the backups of a new directory; giving a passphrase implies this");
    add_cluster_options(command, options);
    add_upkeep_operations(command, options);
    command.footer =
        "For backups that the cluster makes by itself, see asterias backup schedule.\n"
        "Each keyspace is saved as it was at one moment. Parts that the directory already has are\n"
        "not written again. After an interruption, run the command again.\n"
        "Exit code 4: the backup was made without a keyspace that was being dropped or restored.\n"
        "Exit code 5: a password or the passphrase is wrong, or a prune is running.\n"
        "Example: asterias backup /mnt/backups --node 10.0.0.1:6379,10.0.0.2:6379";
}

}  // namespace asterias::app
