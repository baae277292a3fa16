// The options of asterias file.
#include "app/file/commands.h"
#include "client/options.h"

namespace asterias::app {
namespace {

cli::Option& add_path(cli::Command& op, FileOptions& options, const char* name, const char* help) {
    return op.option(name, help).required().then([&](auto& path) {
        options.paths.push_back(path);
    });
}

cli::Command& add_file_operation(cli::Command& file, const char* name, const char* what,
                                 const char* footer) {
    return as_operation(file.add(name, what, footer), file.state<FileOptions>(), run_file);
}

void add_copy_operations(cli::Command& file, FileOptions& options) {
    auto& put = add_file_operation(
        file, "put", "Upload local files; running the command again resumes an interrupted upload",
        "A target that ends with a slash is a folder, and the files keep their names in it.\n"
        "Example: asterias file put report.pdf docs/2024/\n"
        "Example: asterias file put --recursive photos backup/photos\n"
        "Example: asterias file put - backup/home.tar < home.tar");
    put.option("paths", options.paths,
               "Local files, or - for standard input, and then the target as BUCKET/KEY")
        .required()
        .takes(2, -1);
    put.option("--type", options.type, "Media type, such as text/html");
    put.option("--if-absent", options.if_absent,
               "Do not replace existing files; exit code 4 if a file exists");
    put.option("--part-size", options.part_bytes,
               "Size of a part, which a node holds in memory; by default, 8MiB")
        .size("64KiB", "512MiB");
    auto& get = add_file_operation(
        file, "get", "Download a file; running the command again resumes an interrupted download",
        "Exit code 4 if there is no such file.\n"
        "Example: asterias file get docs/2024/report.pdf\n"
        "Example: asterias file get --recursive backup/photos restored");
    add_path(get, options, "path", "The file, as BUCKET/KEY");
    add_path(get, options, "local", "Local file or folder, or - for standard output; by default, .")
        .required(false);
    get.option("--version-id", options.version_id, "Download this version instead of the latest");
    for (cli::Command* op : {&put, &get}) {
        op->option("-r,--recursive", options.recursive, "Copy the content of a folder");
        op->option("-q,--quiet", options.quiet, "Show no progress and no summary");
    }
}

void add_policy_operations(cli::Command& file, FileOptions& options) {
    auto& open = add_file_operation(file, "public",
                                    "Let everyone read the files with a prefix on the S3 port",
                                    "It adds a statement to the policy of the bucket.\n"
                                    "Example: asterias file public photos/site/");
    add_path(open, options, "prefix", "A bucket, or a path prefix");
    open.option("--off", options.off, "Remove the statement for this prefix");
    auto& policy = add_file_operation(file, "policy", "Show the policy of a bucket",
                                      "Example: asterias file policy photos");
    add_path(policy, options, "bucket", "Name of the bucket");
    policy.option("--delete", options.off, "Delete the policy");
}

void add_bucket_operations(cli::Command& bucket, FileOptions& options) {
    const auto add = [&](const std::string& name, const char* what) {
        const bool has_name = name != "list";
        auto& op = bucket.add(name, what,
                              "Example: asterias file bucket " + name + (has_name ? " docs" : ""));
        as_operation(op, options, run_file, "bucket " + name);
        if (has_name) add_path(op, options, "name", "Name of the bucket");
    };
    add("create", "Create a bucket");
    add("list", "List the buckets");
    add("drop", "Delete an empty bucket");
    auto& set = bucket.add("set", "Enable or suspend the versioning of a bucket",
                           "Example: asterias file bucket set docs --versioning enabled");
    add_path(as_operation(set, options, run_file, "bucket set"), options, "name",
             "Name of the bucket");
    set.option("--versioning", options.versioning, "Either enabled or suspended").required();
}

cli::Command& add_restore_operation(cli::Command& file, FileOptions& options) {
    auto& restore = add_file_operation(
        file, "restore", "Bring back a deleted file or an earlier version, as a new version",
        "Without --version-id and --at, it brings back the deleted files.\n"
        "Exit code 4 if the path has no versions.\n"
        "Example: asterias file restore docs/report.pdf\n"
        "Example: asterias file restore --recursive docs/2024 --at 2024-05-01T12:00:00Z");
    add_path(restore, options, "path", "The file as BUCKET/KEY, or a folder with --recursive");
    restore.option("--version-id", options.version_id, "Bring back this version");
    restore.option("--at", options.at,
                   "Return to the state at a time such as 2024-05-01T12:00:00Z, or as long ago as "
                   "2h; files that came later get delete markers");
    return restore;
}

}  // namespace

void declare_file(cli::Command& file) {
    auto& options = file.state<FileOptions>();
    file.suggested_for = {"s3"};
    add_copy_operations(file, options);
    auto& list =
        add_file_operation(file, "ls", "List the buckets, or the files with a prefix",
                           "With --json, it prints a line for each file.\n"
                           "Example: asterias file ls\nExample: asterias file ls docs/2024/");
    add_path(list, options, "prefix", "A bucket, or a path prefix").required(false);
    list.option("--uploads", options.uploads, "List the unfinished uploads instead");
    list.option("--versions", options.versions, "List all versions and delete markers");
    auto& remove = add_file_operation(file, "rm", "Delete files",
                                      "Exit code 4 if one of the files does not exist.\n"
                                      "Example: asterias file rm --recursive docs/2023");
    remove.option("paths", options.paths, "The files, as BUCKET/KEY").required();
    remove.option("--uploads", options.uploads, "Delete the unfinished uploads instead");
    remove.option("--version-id", options.version_id, "Delete this version permanently");
    remove.option("--versions", options.versions,
                  "Delete all versions and delete markers permanently");
    remove.option("--bypass-governance", options.bypasses,
                  "Delete versions even if they have a retention of the mode GOVERNANCE");
    auto& move = add_file_operation(file, "mv", "Rename a file or a folder in one step",
                                    "Exit code 4 if the target exists.\n"
                                    "Example: asterias file mv site/new/ site/v2/");
    add_path(move, options, "from", "The file, or a folder with a trailing slash");
    add_path(move, options, "to", "The new path, which may be in another bucket");
    move.option("--replace", options.replaces, "Replace existing files at the new paths");
    auto& restore = add_restore_operation(file, options);
    for (cli::Command* op : {&list, &remove, &move, &restore})
        op->option("-r,--recursive", options.recursive, "Include all files below the folder");
    for (cli::Command* op : {&remove, &restore})
        op->option("--dry-run", options.dry_run, "Change nothing, and count what would change");
    auto& notify =
        add_file_operation(file, "notify", "Put a message into a queue for each new file",
                           "Example: asterias file notify photos/incoming/ --queue thumbnails");
    add_path(notify, options, "prefix", "A bucket, or a path prefix");
    notify.option("--queue", options.queue, "Name of the queue");
    notify.option("--off", options.off, "Delete the rule of this prefix");
    add_policy_operations(file, options);
    add_bucket_operations(file.add("bucket", "Manage buckets, which hold the files"), options);
}

}  // namespace asterias::app
