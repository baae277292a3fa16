#include "tool/fetch/fetch.h"

#include <cstdio>

#include <fmt/format.h>

#include "client/console/json_output.h"
#include "client/console/text.h"
#include "client/console/version.h"
#include "facet/file/calls.h"
#include "facet/queue/names.h"
#include "facet/topic/settings.h"

namespace asterias::app {
namespace {

struct Thing {
    const char *kind, *unit;
    Result<fetch::FetchOutcome> (*fetch)(const fetch::Job&);
    std::string name, as;
};

Result<> check_path(const std::string& path) {
    if (path.contains('/') && file::is_bucket_name(path.substr(0, path.find('/')))) return {};
    return fail(Errc::InvalidArgument, "'" + shown(path) +
                                           "' does not begin with the name of a bucket and a "
                                           "slash. A file is named as in logs/monday.txt");
}

Result<Thing> files_of(const RestoreOptions& options) {
    Thing thing{options.bucket.empty() ? "file" : "bucket", "file", fetch::fetch_files,
                options.file + options.bucket, options.as};
    if (thing.as.empty()) thing.as = thing.name;
    for (std::string* path : {&thing.name, &thing.as})
        if (path->starts_with("s3://")) path->erase(0, path->find('/') + 2);
    if (!options.bucket.empty() || thing.name.ends_with('/')) {
        if (options.bucket.empty()) thing.kind = "folder";
        for (std::string* path : {&thing.name, &thing.as})
            if (!path->ends_with('/')) *path += '/';
    } else if (thing.as.ends_with('/')) {
        thing.as += thing.name.substr(thing.name.rfind('/') + 1);
    }
    TRY(check_path(thing.name));
    TRY(check_path(thing.as));
    return thing;
}

Result<Thing> thing_of(const RestoreOptions& options) {
    if (options.queue.empty() && options.topic.empty()) return files_of(options);
    const std::string name = options.queue + options.topic;
    const std::string as = options.as.empty() ? name : options.as;
    if (!options.topic.empty()) {
        TRY(topic::check_name(as));
        return Thing{"topic", "record", fetch::fetch_topic, name, as};
    }
    for (const std::string& one : {name, as})
        if (!queue::Name::read(one))
            return fail(Errc::InvalidArgument,
                        "'" + shown(one) + "' is no name of a queue. Write NAME or @VHOST/NAME");
    return Thing{"queue", "message", fetch::fetch_queue, name, as};
}

}  // namespace

std::unexpected<Error> fetch::not_saved(const Job& job, std::string_view kind) {
    return fail(Errc::NotFound,
                fmt::format("{} has no {} {}. Check the name, or choose a time at which it existed "
                            "(asterias backup list)",
                            job.source.title(), kind, shown(job.name)));
}

Result<int> restore_one_thing(const RestoreOptions& options, const Caller& caller) {
    const Thing thing = TRY(thing_of(options));
    const auto source = TRY(fetch::open_records(options, caller));
    auto link = Link::open(options.link, caller);
    if (!link) return link.error();
    auto fetched = thing.fetch({*source, *link, thing.name, thing.as, options.dry_run});
    if (!fetched && fetched.error().code == Errc::NotFound)
        return caller.fail(kCheckFailed, fetched.error().context);
    fetch::FetchOutcome outcome = TRY(std::move(fetched));
    std::ranges::move(source->notes(), std::back_inserter(outcome.notes));
    for (const std::string& note : outcome.notes)
        caller.tell(note);
    if (caller.json)
        print_json(json::Object()
                       .add("id", source->id())
                       .add("kind", thing.kind)
                       .add("name", thing.as)
                       .add("dry_run", options.dry_run)
                       .add("count", outcome.count)
                       .add("bytes", outcome.bytes)
                       .add("left_out", json::Array::of(outcome.left_out))
                       .add("notes", json::Array::of(outcome.notes)));
    else if (options.dry_run)
        std::puts(fmt::format("Would restore the {} {} from {}. Nothing was changed.", thing.kind,
                              shown(thing.as), source->title())
                      .c_str());
    else
        std::puts(fmt::format("Restored {} ({}) of {} into the {} {}.",
                              count_text(outcome.count, thing.unit), size_text(outcome.bytes),
                              source->title(), thing.kind, shown(thing.as))
                      .c_str());
    return outcome.left_out.empty() ? kDone : kCheckFailed;
}

}  // namespace asterias::app
