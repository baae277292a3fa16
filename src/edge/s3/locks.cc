// The operations of object lock. The store enforces the locks (facet/file/versioning.h).
#include "edge/s3/operations.h"
#include "edge/s3/versions.h"
#include "proto/s3/dates.h"
#include "proto/s3/versions.h"

namespace asterias::edge_s3 {
namespace {

static_assert(std::to_underlying(s3::LockMode::Compliance) ==
              std::to_underlying(file::RetentionMode::Compliance));

std::string_view mode_text(file::RetentionMode mode) {
    return s3::name_of(static_cast<s3::LockMode>(mode));
}

std::string_view hold_text(file::LegalHold hold) {
    return hold == file::LegalHold::On ? "ON" : "OFF";
}

file::Retention stored_retention(const s3::Retention& retention) {
    return {static_cast<file::RetentionMode>(retention.mode), retention.until_ms};
}

file::LegalHold stored_hold(bool is_on) {
    return is_on ? file::LegalHold::On : file::LegalHold::Off;
}

int64_t wall_ms_of(const S3Call& call) { return call.files.shard().clock().wall().millis(); }

// Returns the lock of the version that the request names. The call must outlive the task.
port::Task<Checked<file::Lock>> find_lock(S3Call& call, Action action) {
    const Checked<file::Object> found = co_await find_version(call, action, action);
    if (!found && found.error().status != 404) co_return std::unexpected(found.error());
    const file::FindBucket question{call.request.name.bucket};
    const file::FoundBucket bucket = CO_TRY(checked(co_await call.files.ask(question)));
    if (!bucket.versioning.has_object_lock)
        co_return std::unexpected(fault_of(file::failure_of(file::Refusal::NoObjectLock)));
    if (!found) co_return std::unexpected(found.error());
    co_return found->attributes.lock;
}

std::unexpected<s3::Fault> version_lacks(const std::string& what) {
    return s3::fault(404, "NoSuchObjectLockConfiguration", "this version has no " + what);
}

}  // namespace

Checked<file::Lock> lock_of(const S3Call& call) {
    file::Lock lock{stored_retention(TRY(s3::retention_in(call.request, wall_ms_of(call))))};
    if (const auto is_on = TRY(s3::legal_hold_in(call.request))) lock.hold = stored_hold(*is_on);
    return lock;
}

void add_lock_fields(const S3Call& call, const file::Lock& lock, http::Pairs& fields) {
    const auto [mode, until_ms] = lock.retention;
    if (mode != file::RetentionMode::None && call.allows(Action::GetObjectRetention, call.path())) {
        fields.emplace_back("x-amz-object-lock-mode", mode_text(mode));
        fields.emplace_back("x-amz-object-lock-retain-until-date", s3::exact_date_of(until_ms));
    }
    if (lock.hold != file::LegalHold::None && call.allows(Action::GetObjectLegalHold, call.path()))
        fields.emplace_back("x-amz-object-lock-legal-hold", hold_text(lock.hold));
}

Served get_lock_configuration(S3Call& call) {
    CO_TRY(call.permit(Action::GetBucketObjectLockConfiguration, call.path(), true));
    const file::FindBucket question{call.request.name.bucket};
    const file::FoundBucket bucket = CO_TRY(checked(co_await call.files.ask(question)));
    if (!bucket.versioning.has_object_lock)
        co_return s3::fault(404, "ObjectLockConfigurationNotFoundError",
                            "the bucket has no object lock configuration");
    s3::Document result("ObjectLockConfiguration");
    result.text("ObjectLockEnabled", "Enabled");
    if (const auto& rule = bucket.versioning.retention; rule.mode != file::RetentionMode::None)
        result.open("Rule")
            .open("DefaultRetention")
            .text("Mode", mode_text(rule.mode))
            .number(rule.years ? "Years" : "Days", rule.years ? rule.years : rule.days);
    co_return call.respond(result);
}

Served put_lock_configuration(S3Call& call) {
    CO_TRY(call.permit(Action::PutBucketObjectLockConfiguration, call.path(), true));
    const std::string text = CO_TRY(co_await call.read_document());
    const s3::LockRule rule = CO_TRY(s3::read_lock_configuration(text, file::kRetentionYearsMax));
    const file::SetObjectLock change{
        call.request.name.bucket,
        {static_cast<file::RetentionMode>(rule.mode), rule.days, rule.years}};
    CO_TRY(checked(co_await call.files.ask(change)));
    co_return call.respond(200);
}

Served get_object_retention(S3Call& call) {
    const file::Lock lock = CO_TRY(co_await find_lock(call, Action::GetObjectRetention));
    if (lock.retention.mode == file::RetentionMode::None) co_return version_lacks("retention");
    co_return call.respond(
        s3::Document("Retention")
            .text("Mode", mode_text(lock.retention.mode))
            .text("RetainUntilDate", s3::exact_date_of(lock.retention.until_ms)));
}

Served put_object_retention(S3Call& call) {
    constexpr Action kAction = Action::PutObjectRetention;
    file::Amend change = CO_TRY(co_await permit_change(call, kAction, kAction));
    const std::string text = CO_TRY(co_await call.read_document());
    change.retention = stored_retention(CO_TRY(s3::read_retention(text, wall_ms_of(call))));
    change.bypasses = bypasses_governance(call, call.path());
    CO_TRY(co_await amend_version(call, std::move(change)));
    co_return call.respond(200);
}

Served get_legal_hold(S3Call& call) {
    const file::Lock lock = CO_TRY(co_await find_lock(call, Action::GetObjectLegalHold));
    if (lock.hold == file::LegalHold::None) co_return version_lacks("legal hold");
    co_return call.respond(s3::Document("LegalHold").text("Status", hold_text(lock.hold)));
}

Served put_legal_hold(S3Call& call) {
    constexpr Action kAction = Action::PutObjectLegalHold;
    file::Amend change = CO_TRY(co_await permit_change(call, kAction, kAction));
    const std::string text = CO_TRY(co_await call.read_document());
    change.hold = stored_hold(CO_TRY(s3::read_legal_hold(text)));
    CO_TRY(co_await amend_version(call, std::move(change)));
    co_return call.respond(200);
}

}  // namespace asterias::edge_s3
