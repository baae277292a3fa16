#include "proto/policy/question.h"

#include <algorithm>

#include "base/ascii.h"

namespace asterias::policy {
namespace {

constexpr std::string_view kStoredTagKey = "s3:existingobjecttag/";
constexpr std::string_view kNewTagKey = "s3:requestobjecttag/";

struct KeyRow {
    std::string_view key;
    Source source;
};
constexpr KeyRow kKeys[] = {
    {"aws:currenttime", Source::Sender},
    {"aws:epochtime", Source::Sender},
    {"aws:principalarn", Source::Sender},
    {"aws:principalisawsservice", Source::Sender},
    {"aws:principaltype", Source::Sender},
    {"aws:referer", Source::Sender},
    {"aws:securetransport", Source::Sender},
    {"aws:sourceip", Source::Sender},
    {"aws:useragent", Source::Sender},
    {"aws:userid", Source::Sender},
    {"aws:username", Source::Sender},
    {"aws:viaawsservice", Source::Sender},
    {"s3:authtype", Source::Sender},
    {"s3:signatureage", Source::Sender},
    {"s3:signatureversion", Source::Sender},
    {"s3:tlsversion", Source::Sender},
    {"s3:x-amz-copy-source", Source::Sender},
    {"s3:x-amz-content-sha256", Source::Header},
    {"s3:requestobjecttagkeys", Source::UploadHeader},
    {"s3:x-amz-acl", Source::UploadHeader},
    {"s3:x-amz-grant-full-control", Source::UploadHeader},
    {"s3:x-amz-grant-read", Source::UploadHeader},
    {"s3:x-amz-grant-read-acp", Source::UploadHeader},
    {"s3:x-amz-grant-write", Source::UploadHeader},
    {"s3:x-amz-grant-write-acp", Source::UploadHeader},
    {"s3:x-amz-metadata-directive", Source::UploadHeader},
    {"s3:x-amz-server-side-encryption", Source::UploadHeader},
    {"s3:x-amz-server-side-encryption-aws-kms-key-id", Source::UploadHeader},
    {"s3:x-amz-server-side-encryption-customer-algorithm", Source::UploadHeader},
    {"s3:x-amz-storage-class", Source::UploadHeader},
    {"s3:x-amz-website-redirect-location", Source::UploadHeader},
    {"s3:delimiter", Source::Listing},
    {"s3:max-keys", Source::Listing},
    {"s3:prefix", Source::Prefix},
    {"s3:versionid", Source::Version},
};

bool is_listing(Action action) {
    using enum Action;
    return action == ListBucket || action == ListBucketVersions ||
           action == ListBucketMultipartUploads;
}

// As in S3, the tags of an object do not count when it is replaced or deleted.
bool sees_stored_tags(Action action) {
    using enum Action;
    constexpr Action kBlind[] = {PutObject,
                                 DeleteObject,
                                 DeleteObjectVersion,
                                 AbortMultipartUpload,
                                 ListMultipartUploadParts,
                                 BypassGovernanceRetention};
    return row_of(action).subject == Subject::Object && std::ranges::count(kBlind, action) == 0;
}

}  // namespace

std::optional<Source> source_of(std::string_view key) {
    if (key.starts_with(kStoredTagKey)) return Source::StoredTag;
    if (key.starts_with(kNewTagKey)) return Source::UploadHeader;
    const auto row = std::ranges::find(kKeys, key, &KeyRow::key);
    return row == std::end(kKeys) ? std::nullopt : std::optional(row->source);
}

void Sender::describe(std::string_view address, bool is_encrypted, int64_t second) {
    if (address.starts_with('[')) address = address.substr(1, address.size() - 2);
    if (!address.empty()) facts.emplace("aws:sourceip", address);
    facts.emplace("aws:securetransport", is_encrypted ? "true" : "false");
    // No port accepts an older version, and a policy may not ask for a newer one.
    if (is_encrypted) facts.emplace("s3:tlsversion", "1.2");
    facts.emplace("aws:currenttime", std::to_string(second));
    facts.emplace("aws:epochtime", std::to_string(second));
    facts.emplace("aws:principaltype", user.empty() ? "Anonymous" : "User");
    facts.emplace("aws:userid", user.empty() ? "anonymous" : user);
    facts.emplace("aws:viaawsservice", "false");
    if (user.empty()) return;
    facts.emplace("aws:username", user);
    facts.emplace("aws:principalarn", "arn:aws:iam:::user/" + user);
    facts.emplace("aws:principalisawsservice", "false");
}

// Only the first header of a name counts, because operations read only that one.
void Sender::add_header(std::string_view name, std::string_view value) {
    std::string key = "s3:" + std::string(name);
    if (name == "referer") {
        key = "aws:referer";
    } else if (name == "user-agent") {
        key = "aws:useragent";
    } else {
        const auto source = name.starts_with("x-amz-") ? source_of(key) : std::nullopt;
        if (source != Source::Header && source != Source::UploadHeader) return;
    }
    if (!value.empty() && !facts.contains(key)) facts.emplace(std::move(key), value);
}

void Sender::add_tags(const Tags& tags) {
    for (const auto& [name, value] : tags) {
        facts.emplace(std::string(kNewTagKey) + lower_case(name), value);
        facts.emplace("s3:requestobjecttagkeys", name);
    }
}

std::optional<std::vector<std::string_view>> Inquiry::values_of(std::string_view key,
                                                                Source source) {
    std::vector<std::string_view> values;
    if (!other_address.empty() && key == "aws:sourceip") {
        values.push_back(other_address);
    } else if (source == Source::Version) {
        if (!question.version.empty()) values.push_back(question.version);
    } else if (source == Source::Prefix) {
        if (is_listing(question.action)) values.push_back(question.key);
    } else if (source == Source::StoredTag) {
        if (!sees_stored_tags(question.action)) return values;
        if (!question.tags) return std::nullopt;
        for (const auto& [name, value] : *question.tags)
            if (std::ranges::equal(name, key.substr(kStoredTagKey.size()), {}, lower_letter))
                values.push_back(value);
    } else if (source != Source::Listing || is_listing(question.action)) {
        for (auto [at, end] = sender.facts.equal_range(key); at != end; ++at)
            values.push_back(at->second);
    }
    constexpr int64_t kStepsOfLookup = 32;
    steps_left -= kStepsOfLookup + std::ssize(values);
    return values;
}

}  // namespace asterias::policy
