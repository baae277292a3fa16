// edge/s3/call.h: one S3 request together with its user's rights, as passed to an operation.
// Threading: one shard.
#pragma once

#include "edge/file/files.h"
#include "edge/shared/users/logins.h"
#include "edge/web/exchange.h"
#include "proto/s3/xml.h"

namespace asterias::edge_s3 {

class Form;

using s3::Action;
using s3::Checked;
using Served = port::Task<Checked<>>;

// The parts that the calls of one door share.
struct Parts {
    edge::Files& files;
    const edge::Logins logins;
    edge::WrongPasswordLog wrong_keys;
    size_t document_bytes = 0;  // the total size of the XML bodies of running requests
};

// Each right corresponds to a FILE.* command that the user's rules must allow.
enum class Right : uint8_t { Get, Put, Delete, List, MakeBucket, RemoveBucket, Configure };

class Call {
public:
    Call(Parts& shared, edge_web::Exchange& of_server, s3::Request asked)
        : files(shared.files), exchange(of_server), request(std::move(asked)), parts_(shared) {}
    Call(const Call&) = delete;
    ~Call() { parts_.document_bytes -= document_bytes_; }

    // Identifies the user by the request's signature. The methods below require its success.
    Checked<> log_in();
    // Fills in `settings`. They stay empty if the request names no bucket, or a missing one.
    Served read_settings();
    // Fills in `settings` without a read, if the operation is one that passes premise() with its
    // first call to the store. Otherwise returns false.
    bool presume_settings(s3::Operation operation);
    // Runs the handler, and runs it again if it fails because presumed settings were outdated.
    Served run(Served (*handler)(Call&));
    // Returns what the store has to confirm, which is nothing after read_settings().
    file::Premise premise();
    // Fails if read_settings() has found no bucket.
    Checked<> expect_bucket() const;
    std::string user_name() const { return std::string(user_.shown_name()); }
    // Returns true if log_in() has given the call a user's rights without the proof of a secret.
    bool is_guest() const { return is_guest_; }
    bool has_user() const { return is_guest_ || is_signed_; }

    // With `is_prefix`, the right is needed for all keys that begin with the key of the path.
    bool allows(Action action, const file::Path& path, bool is_prefix = false) const;
    // Returns true if the user may run the action's command at all, regardless of the name.
    bool allows(Action action) const;
    // Like allows(), but returns an error. A call's first denial is written to the audit log.
    Checked<> permit(Action action, const file::Path& path, bool is_prefix = false);

    file::Path path() const { return {request.name.bucket, request.name.key}; }
    Checked<s3::Payload> payload(s3::Payload::Options options = {}) const;
    // Returns the next bytes of the body, or none at its end. The payload must outlive the task.
    port::Task<Checked<Bytes>> read(s3::Payload& payload);
    // Reads the whole body and verifies it.
    port::Task<Checked<std::string>> read_document(s3::Payload::Options options = {});

    // Sends the response. Both overloads return success, which the operation can return in turn.
    Checked<> respond(int status, const http::Pairs& fields = {});
    Checked<> respond(s3::Document& document, http::Pairs fields = {});

    edge::Files& files;
    edge_web::Exchange& exchange;
    s3::Request request;   // for a form, the door replaces the POST with the PUT that it stands for
    Form* form = nullptr;  // if set, it supplies the body and sends the response
    edge::BucketSettings settings;  // of the request's bucket

private:
    Checked<edge::User> user_of(const s3::Claim& claim, int64_t second);
    Checked<edge::User> guest();

    Parts& parts_;
    edge::User user_;
    bool is_guest_ = false, is_signed_ = false;
    std::optional<s3::SignatureChain> chain_;
    Bytes unread_;
    size_t document_bytes_ = 0;
    enum class Trust : uint8_t { Current, Presumed, Submitted };
    Trust trust_ = Trust::Current;
    std::string replay_;  // the body so far, which is kept while the settings are not current
    std::optional<edge::AclLogEntry> denial_;
};

s3::Fault fault_of(const file::Failure& failure);

template <typename T>
Checked<T> checked(file::Outcome<T> outcome) {
    return outcome ? Checked<T>(std::move(*outcome)) : std::unexpected(fault_of(outcome.error()));
}

}  // namespace asterias::edge_s3
