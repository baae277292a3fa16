// The options of asterias mapreduce. tool/spark adds those of its engine.
#include "client/options.h"
#include "tool/mapreduce/job.h"

namespace asterias::app {

void declare_mapreduce(cli::Command& op) {
    constexpr uint32_t kParallelProgramsMost = 1024;
    auto& job = op.state<mapreduce::Job>();
    op.option("--input", job.inputs,
              "Local files or folders, files:BUCKET/PATH, keyspace:NAME, topic:NAME, or - for "
              "standard input (repeatable)")
        .takes(1, -1)
        .required();
    op.option("--split-size", job.split_bytes,
              "Split larger files, and any stream, among several mappers; by default, files are "
              "split at 128MiB")
        .size("64KiB", "1024GiB");
    op.option("--whole-files", job.keeps_files_whole,
              "Do not split files, for example because they have a header")
        .excludes("--split-size");
    op.option("--raw", job.is_raw, "Pass the bytes of files on unchanged; only LF ends a line");
    op.option("--output", job.output,
              "New local folder, files:BUCKET/FOLDER, or - for standard output")
        .shows_default();
    op.option("--mapper", job.mapper, "Shell command; by default, lines pass unchanged");
    op.option("--combiner", job.combiner,
              "Shell command that reduces the sorted lines of mappers before they are stored");
    op.option("--reducer", job.reducer, "Shell command; by default, lines pass unchanged");
    op.option("--reducers", job.reducers,
              "Number of reducers and of output parts, or 0 to skip sorting; by default, the value "
              "of --parallel")
        .range(0U, mapreduce::kReducersMax);
    op.option("--env", job.environment, "Environment variable for the programs (repeatable)")
        .type("NAME=VALUE");
    op.option("--parallel", job.parallel,
              "Number of programs that run at the same time; by default, one for each core")
        .range(1U, kParallelProgramsMost);
    op.option("--memory", job.memory_bytes, "Memory for sorting; by default, 256MiB")
        .size("1MiB", "1024GiB");
    op.option("--temporary", job.temporary,
              "Folder for sorted lines; by default, TMPDIR or /var/tmp");
    op.option("-q,--quiet", job.quiet,
              "Show no progress, no summary, and no diagnostic output of the programs");
    op.json(job.json, "Print the summary as JSON");
    add_node_options(op, job.access);
    op.footer =
        "The programs read and write lines KEY<TAB>VALUE, as in Hadoop Streaming. A reducer "
        "receives all lines of a key together. Exit code 1 if a program fails.\n"
        "Each file goes to one mapper, but a file of more than 128 MiB is split among several. "
        "gzip, zstd and UTF-16 are recognised by their first bytes.\n"
        "Example: asterias mapreduce --input books --mapper \"tr -s ' ' '\\n"
        "'\" --reducer 'uniq -c' --output files:results/words";
    op.run = [&] { return mapreduce::run_embedded(job); };
}

}  // namespace asterias::app
