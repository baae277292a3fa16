// asterias storage: the codes of buckets, the disks of the nodes, and the state of the fragments.
#include <cstdio>

#include "app/admin/command.h"
#include "client/console/text.h"
#include "service/fragment/status.h"

namespace asterias::app {
namespace {

AdminReply answer_storage(const AdminTarget& target, const Arguments&) {
    fragment::Status status = CO_TRY(co_await fragment::describe(target.access));
    const auto is_hidden = [&](const std::string& path) {
        return !target.may_read || !target.may_read(path);
    };
    std::erase_if(status.buckets, [&](const auto& bucket) { return is_hidden(bucket.name + "/"); });
    std::erase_if(status.unreadable_files, is_hidden);
    co_return admin::to_json(status);
}

AdminReply answer_storage_set(const AdminTarget& target, const Arguments& arguments) {
    std::string bucket = CO_TRY(arguments.required("bucket"));
    if (constexpr std::string_view kScheme = "s3://"; bucket.starts_with(kScheme))
        bucket.erase(0, kScheme.size());
    if (bucket.ends_with('/')) bucket.pop_back();
    const std::string code = CO_TRY(arguments.required("code"));
    const std::string note = CO_TRY(co_await fragment::set_code(target.access, bucket, code));
    co_return json::Object().add("bucket", bucket).add("code", code).add("note", note);
}

std::string census_text(const fragment::Status& status) {
    const fragment::Census& census = status.census;
    std::string text;
    if (census.survives && status.counted)
        text += "Fragments hold " + size_text(census.bytes) + " of files in " +
                size_text(census.stored_bytes) +
                (census.unreadable_bytes ? ". The readable ones" : ". These files") + " survive " +
                fragment::survival_text(*census.survives) + ".\n";
    if (!census.lacking_nodes.empty())
        text += "Fragments are missing on " + fragment::nodes_text(census.lacking_nodes) + ".\n";
    if (census.bytes_left > 0)
        text += size_text(census.bytes_left) + " are still to be rebuilt or moved, in about " +
                std::to_string(status.seconds_left) + " s.\n";
    if (status.converting)
        text += "Files are being checked against the codes of their buckets, and converted.\n";
    if (!status.counted)
        text +=
            "A node or disk has changed, and the fragments are being counted again. It is not "
            "known yet how many failures the files survive.\n";
    uint64_t set_aside = 0;
    for (const fragment::DiskReport& disk : status.disks)
        set_aside += disk.set_aside_bytes;
    if (set_aside > 0)
        text += size_text(set_aside) +
                " of freed fragments are set aside for the time keep-freed, "
                "or until a disk needs the room.\n";
    if (status.obstacle) text += "The work waits, because " + *status.obstacle + ".\n";
    if (census.unreadable_bytes > 0)
        text += size_text(census.unreadable_bytes) +
                " cannot be read. These are the first such files, and the next "
                "ones are named when they are gone:\n";
    for (const std::string& file : status.unreadable_files)
        text += "  " + file + "\n";
    return text;
}

void print_storage(const json::Value& reply, const Arguments&) {
    const auto status = admin::from_json<fragment::Status>(reply);
    std::vector<std::vector<std::string>> buckets{{"bucket", "code"}};
    for (const auto& [name, code] : status.buckets)
        buckets.push_back({name, code});
    std::vector<std::vector<std::string>> disks{{"node", "disk", "state", "size", "free"}};
    for (const fragment::DiskReport& disk : status.disks)
        if (disk.path.empty())
            disks.push_back({std::to_string(disk.node), "-", disk.state, "-", "-"});
        else
            disks.push_back({std::to_string(disk.node), disk.path,
                             disk.refused ? "refused" : disk.state + (disk.slow ? ", slow" : ""),
                             size_text(disk.total_bytes), size_text(disk.available_bytes)});
    std::string text = status.buckets.empty() ? "No bucket has a code.\n" : table_text(buckets);
    if (!status.disks.empty()) text += "\n" + table_text(disks) + "\n";
    std::fputs((text + census_text(status)).c_str(), stdout);
}

void print_storage_set(const json::Value& reply, const Arguments&) {
    std::printf("The bucket %s has the code %s. %s\n", reply.string("bucket").c_str(),
                reply.string("code").c_str(), reply.string("note").c_str());
}

}  // namespace

AdminCommand storage_command() {
    return {
        .name = "storage",
        .help = "Choose how buckets store large files, and show the disks",
        .is_about_data = true,
        .operations = {
            {.name = "status",
             .help = "Show the codes, the disks, and how many failures the files survive",
             .footer = "Example: asterias storage status",
             .handler = answer_storage,
             .print = print_storage},
            {.name = "set",
             .help = "Give a bucket a code, and convert its files in the background",
             .footer = "Only log and copies let asterias recover continue from a single node.\n"
                       "Example: asterias storage set videos 2+1",
             .changes = true,
             .parameters = {{.name = "bucket",
                             .help = "Name of the bucket",
                             .position = "BUCKET",
                             .required = true},
                            {.name = "code",
                             .help = "Either log, copies, or an erasure code such as 2+1 or 4+2",
                             .position = "CODE",
                             .required = true}},
             .handler = answer_storage_set,
             .print = print_storage_set}}};
}

}  // namespace asterias::app
