// The command line of asterias backup and asterias restore.
#include <CLI/CLI.hpp>

#include "app/config/settings.h"
#include "app/parser/parser.h"
#include "tool/backup/backup.h"
#include "tool/transfer/transfer_report.h"

namespace asterias::app {
namespace {

int run_backups(const BackupOptions& options) {
    const std::string& op = options.op;
    const Caller caller{op == "restore" ? "restore" : "backup", "--node", options.link.json};
    const auto run = op == "backup"   ? take_backup
                     : op == "list"   ? list_backups
                     : op == "verify" ? verify_backups
                     : op == "prune"  ? prune_backups
                                      : restore_backup;
    const Result<int> code = run(options, caller);
    if (code) return *code;
    if (code.error().code == Errc::Corrupt) return caller.fail(kCheckFailed, code.error().context);
    return print_error(caller, code.error());
}

CLI::App* add(CLI::App& parent, Parser& parser, const std::string& name, const char* what) {
    auto& options = parser.options<BackupOptions>();
    auto* command = parent.add_subcommand(name, what);
    command
        ->add_option(
            "directory", options.target,
            "Directory of the backups, or rclone:REMOTE:PATH for remote storage such as S3")
        ->required(name != "backup");
    command
        ->add_option("--passphrase-file", options.passphrase_file,
                     "File whose first line is the passphrase of encrypted backups; by default, "
                     "ASTERIAS_BACKUP_PASSPHRASE is used, or you are asked on the terminal")
        ->check(not_empty);
    command
        ->add_option("--store-timeout", options.store_timeout_s,
                     "Seconds that one call of rclone may take; a call transfers about 128 MiB")
        ->capture_default_str()
        ->transform(time_in(seconds(1)))
        ->check(CLI::Range(1, 1'000'000));
    command->add_flag_callback("--json", [&options] { options.link.json = true; }, "Print JSON");
    parser.on(*command, [&options, name] {
        options.op = name;
        return run_backups(options);
    });
    return command;
}

void add_cluster(CLI::App& command, BackupOptions& options, uint64_t& rate) {
    command
        .add_option_function<std::string>(
            "--rate",
            [&rate](std::string text) {
                if (text.ends_with("/s")) text.resize(text.size() - 2);
                const auto bytes = config::bytes_of(text);
                if (!bytes || (*bytes && *bytes < 64 * 1024))
                    throw CLI::ValidationError(
                        "--rate takes a size from 64KiB, such as 100MiB, or 0 for no limit, not '" +
                        text + "'");
                rate = *bytes;
            },
            "Bytes per second, before compression, or 0 for no limit")
        ->default_str(config::text_of_bytes(rate));
    command.add_option(
        "--http", options.http,
        "HOST:PORT of a node's HTTP port, if it is reached at another port than it listens on");
    declare_link(command, options.link);
}

void add_upkeep(CLI::App& backup, Parser& parser) {
    auto& options = parser.options<BackupOptions>();
    add(backup, parser, "list", "List the backups in a directory, the newest one last")
        ->footer(
            "Exit code 4 if the description of a backup cannot be read.\n"
            "Example: asterias backup list /mnt/backups");
    auto* op = add(backup, parser, "verify", "Read all files of the backups, and check them");
    op->add_option("--id", options.id, "Check only this backup, or `latest`")->check(not_empty);
    op->footer(
        "Exit code 4 if a file is missing or damaged.\n"
        "Example: asterias backup verify /mnt/backups");
    op = add(backup, parser, "prune", "Delete old backups, and the files that no backup needs");
    auto* id = op->add_option("--id", options.id, "Delete this backup")->check(not_empty);
    op->add_option("--keep", options.keep, "Keep this number of the newest backups of each cluster")
        ->check(CLI::Range(1, 1'000'000))
        ->excludes(id);
    op->add_option("--keep-days", options.keep_days,
                   "Keep the backups of this number of days, and the newest one of each cluster")
        ->check(CLI::Range(1, 100'000))
        ->excludes(id);
    op->add_flag("--dry-run", options.dry_run, "Only show what would be deleted");
    op->footer(
        "Without options, only what interrupted backups left behind is deleted.\n"
        "In a directory without any backup, nothing is deleted.\n"
        "Exit code 5 if a backup is running.\n"
        "Example: asterias backup prune /mnt/backups --keep 7");
}

}  // namespace

void declare_backup_commands(Parser& parser) {
    auto& options = parser.options<BackupOptions>();
    auto* command = add(parser.app, parser, "backup", "Back up the running cluster");
    command->require_subcommand(0, 1);
    command->add_flag("--encrypt", options.encrypt,
                      "Encrypt the backups of a new directory; giving a passphrase implies this");
    add_cluster(*command, options, options.rate);
    add_upkeep(*command, parser);
    command->footer(
        "Each keyspace is saved as it was at one moment. Parts that the directory already has "
        "are\n"
        "not written again. After an interruption, run the command again.\n"
        "Exit code 4: the backup was made without a keyspace that was being dropped or "
        "restored.\n"
        "Exit code 5: a password or the passphrase is wrong, or a prune is running.\n"
        "Example: asterias backup /mnt/backups --node 10.0.0.1:6379,10.0.0.2:6379");
    command = add(parser.app, parser, "restore",
                  "Restore a backup into a new cluster, or one keyspace into a running cluster");
    command->get_option("directory")->required(false);
    command->add_option("--id", options.id, "Backup to restore")
        ->default_str("latest")
        ->check(not_empty);
    auto* keyspace =
        command
            ->add_option(
                "--keyspace", options.keyspace,
                "Restore only this keyspace; @files and @topics stand for all their keyspaces")
            ->check(not_empty);
    command
        ->add_option("--as", options.as,
                     "New name of the keyspace, which becomes the prefix of its keys")
        ->needs(keyspace)
        ->check(not_empty);
    command->add_flag(
        "--cancel", options.cancel,
        "Delete what unfinished restores have written; their keyspaces are then empty and usable");
    command->add_flag("--partial", options.partial,
                      "Restore files or topics although the backup lacks some of their keyspaces");
    add_cluster(*command, options, options.restore_rate);
    command->footer(
        "No key is overwritten. A keyspace answers LOADING until it is complete. After an\n"
        "interruption, run the same command again to continue.\n"
        "Exit code 4: the backup is damaged. Exit code 5: a keyspace is not empty.\n"
        "Example: asterias restore /mnt/backups --keyspace cart --as cart-monday");
}

}  // namespace asterias::app
