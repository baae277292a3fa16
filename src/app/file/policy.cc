// asterias file public and asterias file policy.
#include <cstdio>

#include "app/file/commands.h"
#include "base/text.h"
#include "client/console/json_output.h"
#include "client/console/text.h"
#include "wire/json/document.h"

namespace asterias::app {
namespace {

// Variables exist only in this version, and they are the only way to escape a wildcard.
constexpr std::string_view kPolicyVersion = "2012-10-17";

// Returns an empty text if the bucket has no policy.
Result<std::string> read_policy(FileClient& client, const std::string& bucket) {
    return TRY(client.ask({"FILE.POLICY", bucket})).text.str();
}

json::Object public_statement(const std::string& bucket, std::string_view prefix) {
    std::string resource = "arn:aws:s3:::" + bucket + "/";
    for (const char c : prefix)
        resource +=
            c == '*' || c == '?' || c == '$' ? std::string{'$', '{', c, '}'} : std::string{c};
    return json::Object()
        .add("Effect", "Allow")
        .add("Principal", "*")
        .add("Action", "s3:GetObject")
        .add("Resource", resource + "*");
}

}  // namespace

Result<> set_public(FileClient& client, const FileOptions& options) {
    std::string path = stored_path(options.paths[0]);
    if (!path.contains('/')) path += '/';
    const std::string bucket = path.substr(0, path.find('/'));
    const json::Object own = public_statement(bucket, path.substr(bucket.size() + 1));
    const json::Value earlier = json::parse_or_null(TRY(read_policy(client, bucket)));
    const json::Value& listed = earlier["Statement"];
    json::Array statements;
    bool was_public = false;
    for (const json::Value& one : listed.kind == json::Value::Kind::Object
                                      ? std::span(&listed, 1)
                                      : std::span(listed.items)) {
        const std::string text = json::document_of(one);
        was_public |= text == own.text();
        if (text != own.text()) statements.add(json::Raw{text});
    }
    if (options.off && !was_public)
        return fail(Errc::NotFound, "asterias file public has not opened " + shown(path) +
                                        "; asterias file policy shows the bucket's policy");
    if (!options.off) statements.add(own);
    const auto policy = json::Object().add("Version", kPolicyVersion).add("Statement", statements);
    TRY(client.ask({"FILE.POLICY", bucket, "SET", statements.empty() ? "" : policy.text()}));
    report_change(options, bytes_field("prefix", path).add("public", !options.off),
                  options.off ? "Removed " + shown(path) + " from the public prefixes"
                              : "Everyone can read the files under " + shown(path));
    return {};
}

Result<> show_policy(FileClient& client, const FileOptions& options) {
    const std::string bucket = stored_path(options.paths[0]);
    if (options.off) TRY(client.ask({"FILE.POLICY", bucket, "SET", ""}));
    const std::string text = TRY(read_policy(client, bucket));
    const std::string document = json::document_of(json::parse_or_null(text));
    if (options.json)
        print_json(json::Object().add("policy", json::Raw{document}));
    else
        std::puts(text.empty() ? "The bucket has no policy."
                               : without_controls(text, "\n\t").c_str());
    return {};
}

}  // namespace asterias::app
