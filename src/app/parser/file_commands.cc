// The command line of asterias file and asterias mapreduce.
#include <CLI/CLI.hpp>

#include "app/file/commands.h"
#include "app/parser/parser.h"
#include "tool/mapreduce/job.h"

namespace asterias::app {
namespace {

constexpr uint32_t kParallelProgramsMost = 1024;

CLI::App& add_file_op(Parser& parser, CLI::App& parent, const std::string& name, const char* what,
                      const char* footer) {
    auto* op = parent.add_subcommand(name, what)->footer(footer);
    parser.on(*op, run_file, parent.get_name() == "file" ? name : "bucket " + name);
    return *op;
}

void add_path(Parser& parser, CLI::App& op, const char* name, const char* help,
              bool is_required = true) {
    auto& options = parser.options<FileOptions>();
    op.add_option_function<std::string>(
          name, [&](const std::string& path) { options.paths.push_back(path); }, help)
        ->required(is_required);
}

void declare_copies(Parser& parser, CLI::App& file) {
    auto& options = parser.options<FileOptions>();
    CLI::App& put = add_file_op(
        parser, file, "put",
        "Upload local files; running the command again resumes an interrupted upload",
        "A target that ends with a slash is a folder, and the files keep their names in it.\n"
        "Example: asterias file put report.pdf docs/2024/\n"
        "Example: asterias file put --recursive photos backup/photos\n"
        "Example: asterias file put - backup/home.tar < home.tar");
    put.add_option("paths", options.paths,
                   "Local files, or - for standard input, and then the target as BUCKET/KEY")
        ->required()
        ->expected(2, -1);
    put.add_option("--type", options.type, "Media type, such as text/html");
    put.add_flag("--if-absent", options.if_absent,
                 "Do not replace existing files; exit code 4 if a file exists");
    put.add_option("--part-size", options.part_bytes,
                   "Size of a part, which a node holds in memory; by default, 8MiB")
        ->transform(size_between("64KiB", "512MiB"))
        ->type_name("SIZE");
    CLI::App& get =
        add_file_op(parser, file, "get",
                    "Download a file; running the command again resumes an interrupted download",
                    "Exit code 4 if there is no such file.\n"
                    "Example: asterias file get docs/2024/report.pdf\n"
                    "Example: asterias file get --recursive backup/photos restored");
    add_path(parser, get, "path", "The file, as BUCKET/KEY");
    add_path(parser, get, "local", "Local file or folder, or - for standard output; by default, .",
             false);
    for (CLI::App* op : {&put, &get}) {
        op->add_flag("-r,--recursive", options.recursive, "Copy the content of a folder");
        op->add_flag("-q,--quiet", options.quiet, "Show no progress and no summary");
    }
}

void declare_changes(Parser& parser, CLI::App& file) {
    auto& options = parser.options<FileOptions>();
    CLI::App& list = add_file_op(parser, file, "ls", "List the buckets, or the files with a prefix",
                                 "With --json, it prints a line for each file.\n"
                                 "Example: asterias file ls\nExample: asterias file ls docs/2024/");
    add_path(parser, list, "prefix", "A bucket, or a path prefix", false);
    list.add_flag("--uploads", options.uploads, "List the unfinished uploads instead");
    CLI::App& remove = add_file_op(parser, file, "rm", "Delete files",
                                   "Exit code 4 if one of the files does not exist.\n"
                                   "Example: asterias file rm --recursive docs/2023");
    remove.add_option("paths", options.paths, "The files, as BUCKET/KEY")->required();
    remove.add_flag("--uploads", options.uploads, "Delete the unfinished uploads instead");
    CLI::App& move = add_file_op(parser, file, "mv", "Rename a file or a folder in one step",
                                 "Exit code 4 if the target exists.\n"
                                 "Example: asterias file mv site/new/ site/v2/");
    add_path(parser, move, "from", "The file, or a folder with a trailing slash");
    add_path(parser, move, "to", "The new path, which may be in another bucket");
    move.add_flag("--replace", options.replaces, "Replace existing files at the new paths");
    for (CLI::App* op : {&list, &remove, &move})
        op->add_flag("-r,--recursive", options.recursive, "Include all files below the folder");

    CLI::App& notify =
        add_file_op(parser, file, "notify", "Put a message into a queue for each new file",
                    "Example: asterias file notify photos/incoming/ --queue thumbnails");
    add_path(parser, notify, "prefix", "A bucket, or a path prefix");
    notify.add_option("--queue", options.queue, "Name of the queue");
    notify.add_flag("--off", options.off, "Delete the rule of this prefix");

    CLI::App& bucket = add_family(file, "bucket", "Manage buckets, which hold the files");
    add_path(parser,
             add_file_op(parser, bucket, "create", "Create a bucket",
                         "Example: asterias file bucket create docs"),
             "name", "Name of the bucket");
    add_file_op(parser, bucket, "list", "List the buckets", "Example: asterias file bucket list");
    add_path(parser,
             add_file_op(parser, bucket, "drop", "Delete an empty bucket",
                         "Example: asterias file bucket drop docs"),
             "name", "Name of the bucket");
}

// spark_commands.cc adds the choice of the engine, and runs the job.
void declare_mapreduce(Parser& parser) {
    auto& job = parser.options<mapreduce::Job>();
    CLI::App& op = *parser.app.add_subcommand(
        "mapreduce", "Run a mapper and a reducer over files, keyspaces and topics");
    op.footer(
        "The programs read and write lines KEY<TAB>VALUE, as in Hadoop Streaming. A reducer "
        "receives all lines of a key together. Exit code 1 if a program fails.\n"
        "Each file goes to one mapper, but a file of more than 128 MiB is split among several. "
        "gzip, zstd and UTF-16 are recognised by their first bytes.\n"
        "Example: asterias mapreduce --input books --mapper \"tr -s ' ' '\\n"
        "'\" --reducer 'uniq -c' --output files:results/words");
    op.add_option("--input", job.inputs,
                  "Local files or folders, files:BUCKET/PATH, keyspace:NAME, topic:NAME, or - for "
                  "standard input (repeatable)")
        ->required();
    CLI::Option* const split_size =
        op.add_option("--split-size", job.split_bytes,
                      "Split larger files, and any stream, among several mappers; by default, "
                      "files are split at 128MiB")
            ->transform(size_between("64KiB", "1024GiB"))
            ->type_name("SIZE");
    op.add_flag("--whole-files", job.keeps_files_whole,
                "Do not split files, for example because they have a header")
        ->excludes(split_size);
    op.add_flag("--raw", job.is_raw, "Pass the bytes of files on unchanged; only LF ends a line");
    op.add_option("--output", job.output,
                  "New local folder, files:BUCKET/FOLDER, or - for standard output")
        ->capture_default_str();
    op.add_option("--mapper", job.mapper, "Shell command; by default, lines pass unchanged");
    op.add_option("--combiner", job.combiner,
                  "Shell command that reduces the sorted lines of mappers before they are stored");
    op.add_option("--reducer", job.reducer, "Shell command; by default, lines pass unchanged");
    op.add_option("--reducers", job.reducers,
                  "Number of reducers and of output parts, or 0 to skip sorting; by default, the "
                  "value of --parallel")
        ->check(CLI::Range(0U, mapreduce::kReducersMax));
    op.add_option("--env", job.environment, "Environment variable for the programs (repeatable)")
        ->type_name("NAME=VALUE")
        ->allow_extra_args(false);
    op.add_option("--parallel", job.parallel,
                  "Number of programs that run at the same time; by default, one for each core")
        ->check(CLI::Range(1U, kParallelProgramsMost));
    op.add_option("--memory", job.memory_bytes, "Memory for sorting; by default, 256MiB")
        ->transform(size_between("1MiB", "1024GiB"))
        ->type_name("SIZE");
    op.add_option("--temporary", job.temporary,
                  "Folder for sorted lines; by default, TMPDIR or /var/tmp");
    op.add_flag("-q,--quiet", job.quiet,
                "Show no progress, no summary, and no diagnostic output of the programs");
    op.add_flag("--json", job.json, "Print the summary as JSON");
    declare_door(op, job.access);
}

}  // namespace

void declare_file_commands(Parser& parser) {
    CLI::App& file = add_family(parser.app, "file", "Store and fetch files, and manage buckets");
    declare_copies(parser, file);
    declare_changes(parser, file);
    declare_mapreduce(parser);
}

}  // namespace asterias::app
