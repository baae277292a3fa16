#include "app/parser/file_commands.h"

#include <CLI/CLI.hpp>

#include "app/config/settings.h"
#include "app/parser/command_line.h"

namespace asterias::app {
namespace {

constexpr uint32_t kParallelProgramsMost = 1024;

}  // namespace

CLI::Validator size_between(const char* least, const char* most) {
    return {[=](std::string& text) -> std::string {
                const auto bytes = config::bytes_of(text);
                if (!bytes || bytes < config::bytes_of(least) || bytes > config::bytes_of(most))
                    return std::string("takes a size from ") + least + " to " + most + ", not '" +
                           text + "'";
                text = std::to_string(*bytes);
                return "";
            },
            ""};
}

void FileCommands::declare(CLI::App& app) {
    CLI::App& file = *app.add_subcommand("file", "Store and fetch files, and manage buckets");
    file.require_subcommand(1);
    declare_transfers(file);
    declare_changes(file);
    declare_mapreduce(app);
}

CLI::App& FileCommands::add_operation(CLI::App& parent, const std::string& name, const char* what,
                                      const char* footer) {
    auto* op = parent.add_subcommand(name, what)->footer(footer);
    op->add_flag("--json", file_.json, "Print JSON");
    declare_door(*op, file_.access);
    op->callback([this, whole = parent.get_name() == "file" ? name : "bucket " + name] {
        file_.op = whole;
        chosen_ = [this] { return run_file(file_); };
    });
    return *op;
}

void FileCommands::add_path(CLI::App& op, const char* name, const char* help, bool is_required) {
    op.add_option_function<std::string>(
          name, [this](const std::string& path) { file_.paths.push_back(path); }, help)
        ->required(is_required);
}

void FileCommands::declare_transfers(CLI::App& file) {
    CLI::App& put = add_operation(
        file, "put", "Store local files; a second run resumes an interrupted one",
        "A target that ends with a slash is a folder, and the files keep their names in it.\n"
        "Example: asterias file put report.pdf docs/2024/\n"
        "Example: asterias file put --recursive photos backup/photos\n"
        "Example: asterias file put - backup/home.tar < home.tar");
    put.add_option("paths", file_.paths,
                   "Local files, or - for standard input, and then the target as BUCKET/KEY")
        ->required()
        ->expected(2, -1);
    put.add_option("--type", file_.type, "Media type, such as text/html");
    put.add_flag("--if-absent", file_.if_absent, "Replace no file; exit code 4 if one exists");
    put.add_option("--part-size", file_.part_bytes,
                   "Size of a part, which a node holds in memory; by default, 8MiB")
        ->transform(size_between("64KiB", "512MiB"))
        ->type_name("SIZE");
    CLI::App& get =
        add_operation(file, "get", "Fetch a file; a second run resumes an interrupted one",
                      "Exit code 4 if there is no such file.\n"
                      "Example: asterias file get docs/2024/report.pdf\n"
                      "Example: asterias file get --recursive backup/photos restored");
    add_path(get, "path", "The file, as BUCKET/KEY");
    add_path(get, "local", "Local file or folder, or - for standard output; by default, .", false);
    for (CLI::App* op : {&put, &get}) {
        op->add_flag("-r,--recursive", file_.recursive, "Copy the content of a folder");
        op->add_flag("-q,--quiet", file_.quiet, "Show no progress and no summary");
    }
}

void FileCommands::declare_changes(CLI::App& file) {
    CLI::App& list =
        add_operation(file, "ls", "List the buckets, or the files with a prefix",
                      "With --json, it prints a line for each file.\n"
                      "Example: asterias file ls\nExample: asterias file ls docs/2024/");
    add_path(list, "prefix", "A bucket, or the beginning of paths", false);
    list.add_flag("--uploads", file_.uploads, "List the unfinished uploads instead");
    CLI::App& remove = add_operation(file, "rm", "Delete files",
                                     "Exit code 4 if one of them is missing.\n"
                                     "Example: asterias file rm --recursive docs/2023");
    remove.add_option("paths", file_.paths, "The files, as BUCKET/KEY")->required();
    remove.add_flag("--uploads", file_.uploads, "Delete the unfinished uploads instead");
    CLI::App& move = add_operation(file, "mv", "Rename a file or a folder in one step",
                                   "Exit code 4 if the target exists.\n"
                                   "Example: asterias file mv site/new/ site/v2/");
    add_path(move, "from", "The file, or a folder with a slash at its end");
    add_path(move, "to", "The new path, which may be in another bucket");
    move.add_flag("--replace", file_.replaces, "Replace files that have the new paths");
    for (CLI::App* op : {&list, &remove, &move})
        op->add_flag("-r,--recursive", file_.recursive, "Take all files below the folder");

    CLI::App& notify =
        add_operation(file, "notify", "Put a message into a queue for each new file",
                      "Example: asterias file notify photos/incoming/ --queue thumbnails");
    add_path(notify, "prefix", "A bucket, or the beginning of paths");
    notify.add_option("--queue", file_.queue, "Name of the queue");
    notify.add_flag("--off", file_.off, "Delete the rule of this prefix");

    CLI::App& bucket = *file.add_subcommand("bucket", "Buckets, which hold the files");
    bucket.require_subcommand(1);
    add_path(add_operation(bucket, "create", "Create a bucket",
                           "Example: asterias file bucket create docs"),
             "name", "Name of the bucket");
    add_path(add_operation(bucket, "drop", "Delete an empty bucket",
                           "Example: asterias file bucket drop docs"),
             "name", "Name of the bucket");
}

void FileCommands::declare_mapreduce(CLI::App& app) {
    CLI::App& op = *app.add_subcommand(
        "mapreduce", "Run a mapper and a reducer over files, keyspaces and topics");
    op.footer(
        "The programs read and write lines KEY<TAB>VALUE, as in Hadoop Streaming. A reducer "
        "receives all lines of a key together. Exit code 1 if a program fails.\n"
        "Example: asterias mapreduce --input books --mapper \"tr -s ' ' '\\n'\" --reducer "
        "'uniq -c' --output files:results/words");
    op.add_option("--input", job_.inputs,
                  "Local files or folders, files:BUCKET/PATH, keyspace:NAME, topic:NAME, or - for "
                  "standard input (repeatable)")
        ->required();
    op.add_option("--output", job_.output,
                  "New local folder, files:BUCKET/FOLDER, or - for standard output")
        ->capture_default_str();
    op.add_option("--mapper", job_.mapper, "Shell command; by default, lines pass unchanged");
    op.add_option("--combiner", job_.combiner,
                  "Shell command that reduces the sorted lines of mappers before they are stored");
    op.add_option("--reducer", job_.reducer, "Shell command; by default, lines pass unchanged");
    op.add_option("--reducers", job_.reducers,
                  "Number of reducers and of parts, or 0 for no sort; by default, as --parallel")
        ->check(CLI::Range(0U, mapreduce::kReducersMax));
    op.add_option("--env", job_.environment, "A variable for the programs (repeatable)")
        ->type_name("NAME=VALUE")
        ->allow_extra_args(false);
    op.add_option("--parallel", job_.parallel, "Programs at once; by default, one for each core")
        ->check(CLI::Range(1U, kParallelProgramsMost));
    op.add_option("--memory", job_.memory_bytes, "Memory for sorting; by default, 256MiB")
        ->transform(size_between("1MiB", "1024GiB"))
        ->type_name("SIZE");
    op.add_option("--temporary", job_.temporary,
                  "Folder for sorted lines; by default, TMPDIR or /var/tmp");
    op.add_flag("-q,--quiet", job_.quiet,
                "Show no progress, no summary, and no remarks of the programs");
    op.add_flag("--json", job_.json, "Print the summary as JSON");
    declare_door(op, job_.access);
    op.callback([this] { chosen_ = [this] { return mapreduce::run_embedded(job_); }; });
}

}  // namespace asterias::app
