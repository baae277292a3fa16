#include "app/server/users/keeper.h"

#include "app/server/limits.def"
#include "app/server/users/files.h"
#include "core/users/section.h"
#include "facet/rights/check.h"
#include "port/sync.h"
#include "wire/errors/kinds.h"

namespace asterias::app {
namespace {

using catalogue::Section;

constexpr Duration kEnforceTime = seconds(1);

constexpr const char* kNoAclFile =
    "This Redis instance is not configured to use an ACL file. The cluster stores its users "
    "itself. Set aclfile, or run: asterias user import FILE";

}  // namespace

UserKeeper::UserKeeper(Parts parts) : parts_(std::move(parts)) {
    parts_.guard.set_keeper(*this);
    parts_.node.calls().add(node::kUsers, std::bind_front(&UserKeeper::enforce, this));
    on_catalogue();
}

port::Task<> UserKeeper::close() {
    stops_ = true;
    co_await scope_.close();
}

template <typename Work>
port::Task<std::invoke_result_t<Work&>> UserKeeper::off_loop(Work work) {
    if (!thread_) thread_.emplace("ast-users", 1);
    port::OneShot<std::invoke_result_t<Work&>> done(home());
    thread_->push([&shard = home(), &work, &done] {
        shard.submit(ShardId(0),
                     [&done, result = work()]() mutable { done.set(std::move(result)); });
    });
    co_return co_await done;
}

void UserKeeper::on_catalogue() {
    const Bytes section = access().catalogue()->section(Section::Users);
    if (stops_ || std::exchange(section_, section) == section) return;
    auto table = users::decode_table(section);
    if (!table)
        parts_.log.error(table.error().context + "; only users of the settings file can log in");
    parts_.guard.take(std::move(table).value_or(users::Table{.guests = users::Guests::Nothing}));
    parts_.review();
    if (!std::exchange(is_watching_, true)) scope_.spawn("users.watch", watch());
}

void UserKeeper::order(port::Shard& from, Order order, Guard::Changed done) {
    from.submit(ShardId(0), [this, asker = from.id(), order = std::move(order),
                             done = std::move(done)]() mutable {
        if (!stops_)
            return scope_.spawn("users.order", answer(asker, std::move(order), std::move(done)));
        home().submit(asker, [done = std::move(done)]() mutable {
            done(fail(Errc::Closed, "nothing was done: this node is stopping"));
        });
    });
}

port::Task<> UserKeeper::answer(ShardId asker, Order order, Guard::Changed done) {
    Result<size_t> result = fail(
        Errc::Unavailable, "nothing was done: too many changes of users wait (user-changes-max)");
    if (++orders_ <= kUserChangesMax) result = co_await carry_out(std::move(order));
    --orders_;
    home().submit(asker, [done = std::move(done), result]() mutable { done(std::move(result)); });
}

port::Task<Result<size_t>> UserKeeper::carry_out(Order order) {
    const std::string& path = parts_.settings.aclfile;
    if (order.what == Order::What::Save) {
        if (path.empty()) co_return 0;
        const edge::DirectoryPtr known = parts_.guard.directory();
        CO_TRY(co_await off_loop([&] { return write_acl_file(path, known->table()); }));
        co_return 0;
    }
    if (order.what == Order::What::Load) {
        if (path.empty()) co_return fail(Errc::InvalidArgument, kNoAclFile);
        auto read = CO_TRY(co_await off_loop([&path] { return read_acl_file(path); }));
        order.change = std::move(read);
    }
    co_return co_await change(std::move(order.actor), std::move(order.change));
}

port::Task<Result<size_t>> UserKeeper::change(edge::Actor actor, users::Change wanted) {
    const edge::DirectoryPtr known = parts_.guard.directory();
    const auto hashed = co_await off_loop([&] { return with_hashes(wanted, *known, stops_); });
    Result<size_t> result;
    if (hashed)
        result = co_await store(*hashed);
    else
        result = std::unexpected(hashed.error());
    if (wanted.edits.empty() && !wanted.removes_others) co_return result;
    // A refused rule is not audited, because it may be a password typed without the leading `>`.
    const bool is_wrong = !result && result.error().code != Errc::Timeout;
    for (users::Edit& edit : wanted.edits)
        if (is_wrong) edit.rules.clear();
    const char* outcome = result ? "done" : is_wrong ? "refused" : "unknown";
    parts_.guard.with_audit([&](edge::Audit& audit) {
        audit.add({edge::AuditEvent::Kind::Change, actor, users::describe(wanted), outcome}, now());
    });
    co_return result;
}

// The change outlives the task.
port::Task<Result<size_t>> UserKeeper::store(const users::Change& change) {
    for (const users::Edit& one : change.edits)
        if (one.kind == users::Edit::Kind::AddAcl) CO_TRY(rights::check_acl(one.acl));
    size_t removed = 0;
    const node::ClusterAccess::Change edit =
        [&](const catalogue::Catalogue& present) -> Result<catalogue::Catalogue> {
        const users::Table before = TRY(users::decode_table(present.section(Section::Users)));
        const users::Table after = TRY(users::changed(
            before, change,
            {rights::vocabulary(), parts_.guard.configured(), now().millis() / 1000}));
        removed = before.users.size() - std::min(before.users.size(), after.users.size());
        return users::with_users(present, after);
    };
    const auto stored = co_await access().change_catalogue(edit);
    if (!stored && errors::is(stored.error().context, errors::ChangeInDoubt))
        co_return fail(Errc::Timeout,
                       "the change may or may not take effect; the list of users shows it");
    if (!stored) co_return std::unexpected(stored.error());
    const Bytes generation = wire::Writer(8).u64(stored->generation).take();
    const auto members = co_await access().reachable();
    // A node that does not answer learns the change by gossip.
    std::ignore = co_await access().call_all(members, node::kUsers, generation, kEnforceTime);
    co_return removed;
}

// Returns when every shard has rechecked its clients against the catalogue of `generation`.
port::Task<Result<Bytes>> UserKeeper::enforce(Bytes generation) {
    co_await access().pause(kEnforceTime, wire::Reader(generation).u64() - 1);
    on_catalogue();
    for (size_t i = 0; i < parts_.runtime.shard_count() && !stops_; ++i) {
        port::OneShot<bool> passed(home());
        home().submit(ShardId(i), [&other = parts_.runtime.shard(ShardId(i)), &passed] {
            other.submit(ShardId(0), [&passed] { passed.set(true); });
        });
        co_await passed;
    }
    co_return Bytes();
}

port::Task<> UserKeeper::watch() {
    for (int64_t before = now().millis() / 1000; !stops_ && !access().closing();) {
        co_await access().pause(seconds(1));
        const int64_t second = now().millis() / 1000;
        if (parts_.guard.directory()->has_expiry_within(std::exchange(before, second), second))
            parts_.review();
        if (!access().closing()) co_await look_for_reset();
    }
}

port::Task<> UserKeeper::look_for_reset() {
    const std::string& directory = parts_.settings.data;
    auto request = co_await off_loop([&directory] { return take_reset_request(directory); });
    if (!request) co_return;
    std::string error = *request ? "" : request->error().context;
    if (*request) {
        (*request)->demotes_guests = parts_.guard.directory()->table().users.empty();
        const edge::Actor owner{"(owner of the data directory)", directory, "file"};
        const auto done = co_await change(owner, std::move(**request));
        if (!done) error = done.error().context;
    }
    const auto told = co_await off_loop([&] { return answer_reset_request(directory, error); });
    if (!told) parts_.log.error("asterias user reset gets no answer: " + told.error().context);
}

}  // namespace asterias::app
