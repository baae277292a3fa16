// The calls that the leader of @files evaluates.
#include "core/store/lease.h"
#include "facet/file/arrivals.h"
#include "facet/file/blobs.h"
#include "facet/file/buckets.h"
#include "facet/file/multipart.h"
#include "facet/file/objects.h"

namespace asterias::file {
namespace {

using kv::Reply;

Outcome<Chores> serve(Store& store, const ReadChores& call) {
    Chores chores{store.head.totals, oldest_garbage(store, kGarbagePage), horizon(store)};
    for (const Outbox& outbox : outboxes(store, call.after_queue, 1)) {
        chores.outbox = outbox;
        for (uint64_t at = outbox.first; at < std::min(outbox.end, outbox.first + kArrivalsPage);
             ++at)
            chores.messages.push_back(arrival_in(store, outbox, at).message);
    }
    return chores;
}

Outcome<Surveyed> serve(Store& store, const Survey&) {
    Surveyed found{store.head.totals, store.now_ms()};
    for (const Garbage& oldest : oldest_garbage(store, 1))
        found.garbage_since_ms = oldest.since_ms;
    for (const Outbox& outbox : outboxes(store, "", kListedMax)) {
        const int64_t since_ms = arrival_in(store, outbox, outbox.first).since_ms;
        if (found.arrival_since_ms != 0 && found.arrival_since_ms <= since_ms) continue;
        found.arrival_since_ms = since_ms;
        found.arrival_queue = outbox.queue;
    }
    return found;
}

Reply on_timer(kv::Run& run) {
    if (run.keys.size() != 1) return Reply::error(kv::kSyntaxError);
    const std::string_view lease = run.c.values[0].view();
    kv::end_lease(run, lease);
    Store store(run);
    const uint64_t id = last_number(lease);
    if (lease == key_of(Table::Open, id)) serve(store, AbandonBlob{id}).value();
    if (lease == key_of(Table::Manifest, id)) end_grace(store, id);
    if (lease == key_of(Table::Upload, id)) abort_upload(store, id);
    if (lease == key_of(Table::UploadName, id)) abort_all(store, id);
    store.finish();
    return Reply::ok();
}

// A refusal is no error reply, because an error would take back that a blob was discarded.
template <typename Question>
Reply evaluate_call(kv::Run& run) {
    const auto question = members::decode<Question>(run.c.values[0]);
    if (!question || run.keys.size() != 1) return Reply::error(kv::kSyntaxError);
    Store store(run);
    const Outcome<typename Question::Answer> answer = serve(store, *question);
    if (run.c.is_write()) store.finish();
    return answer ? Reply::bulk(members::encode(*answer))
                  : Reply::number(std::to_underlying(answer.error().why));
}

Reply take_arrivals(kv::Run& run) {
    Reply reply = evaluate_call<TakeArrivals>(run);
    if (reply.kind == Reply::Kind::Bulk) return reply;
    return Reply::error("CONFLICT these arrivals are in their queue already");
}

}  // namespace
}  // namespace asterias::file

namespace asterias::kv {

Reply files_timer(Run& run) { return file::on_timer(run); }
Reply files_make_bucket(Run& run) { return file::evaluate_call<file::MakeBucket>(run); }
Reply files_set_arrivals(Run& run) { return file::evaluate_call<file::SetArrivals>(run); }
Reply files_remove_bucket(Run& run) { return file::evaluate_call<file::RemoveBucket>(run); }
Reply files_find_bucket(Run& run) { return file::evaluate_call<file::FindBucket>(run); }
Reply files_list_buckets(Run& run) { return file::evaluate_call<file::ListBuckets>(run); }
Reply files_stat(Run& run) { return file::evaluate_call<file::Stat>(run); }
Reply files_list(Run& run) { return file::evaluate_call<file::List>(run); }
Reply files_commit(Run& run) { return file::evaluate_call<file::Commit>(run); }
Reply files_copy(Run& run) { return file::evaluate_call<file::Copy>(run); }
Reply files_rename(Run& run) { return file::evaluate_call<file::Rename>(run); }
Reply files_remove(Run& run) { return file::evaluate_call<file::Remove>(run); }
Reply files_remove_prefix(Run& run) { return file::evaluate_call<file::RemovePrefix>(run); }
Reply files_begin_multipart(Run& run) { return file::evaluate_call<file::BeginMultipart>(run); }
Reply files_commit_part(Run& run) { return file::evaluate_call<file::CommitPart>(run); }
Reply files_complete_multipart(Run& run) {
    return file::evaluate_call<file::CompleteMultipart>(run);
}
Reply files_abort_multipart(Run& run) { return file::evaluate_call<file::AbortMultipart>(run); }
Reply files_list_parts(Run& run) { return file::evaluate_call<file::ListParts>(run); }
Reply files_list_multiparts(Run& run) { return file::evaluate_call<file::ListMultiparts>(run); }
Reply files_open_blob(Run& run) { return file::evaluate_call<file::OpenBlob>(run); }
Reply files_abandon_blob(Run& run) { return file::evaluate_call<file::AbandonBlob>(run); }
Reply files_read_chores(Run& run) { return file::evaluate_call<file::ReadChores>(run); }
Reply files_forget_garbage(Run& run) { return file::evaluate_call<file::ForgetGarbage>(run); }
Reply files_take_arrivals(Run& run) { return file::take_arrivals(run); }
Reply files_survey(Run& run) { return file::evaluate_call<file::Survey>(run); }

}  // namespace asterias::kv
