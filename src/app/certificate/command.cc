// asterias certificate: the options and the output. Secrets travel in the body of a request, and
// never in an option, which ps would show.
#include <cstdio>
#include <cstdlib>
#include <unistd.h>

#include "app/admin/invocation.h"
#include "app/certificate/handlers.h"
#include "base/text.h"
#include "client/console/secret.h"
#include "client/console/text.h"
#include "client/console/text_file.h"
#include "facet/certificate/limits.def"

namespace asterias::app {
namespace {

// The value of each of these parameters is a file, whose content travels as PARAMETER_pem.
constexpr std::array<const char*, 3> kPemParameters{"chain", "key", "directory_ca"};

Result<> read_local_inputs(Arguments& arguments) {
    for (const std::string parameter : kPemParameters) {
        if (!arguments.has(parameter)) continue;
        const std::string path = arguments.text(parameter);
        const std::string content =
            TRY(read_text_file(path, certificate::kFileBytesMax, "certificate-file-bytes-max"));
        if (!content.contains("-----BEGIN "))
            return fail(Errc::InvalidArgument,
                        without_controls(path) +
                            " must be PEM of at most 256 KiB (certificate-file-bytes-max)");
        arguments.values[parameter + "_pem"] = content;
    }
    if (!arguments.has("eab_id")) return {};
    const char* variable = std::getenv("ASTERIAS_EAB_KEY");  // NOLINT(concurrency-mt-unsafe)
    const auto key = variable ? std::optional<std::string>(variable)
                              : read_secret(STDIN_FILENO, "Key of the external account");
    if (!key)
        return fail(Errc::InvalidArgument,
                    "give the key of the external account on standard input, or in "
                    "ASTERIAS_EAB_KEY");
    arguments.values["eab_key"] = *key;
    return {};
}

const char* outcome_of_certificate(const std::string& op) {
    if (op == "add") return "Stored the certificate. The proxy of each node serves it.";
    if (op == "remove") return "Removed the certificate and its key. It was not revoked.";
    if (op == "acme-set")
        return "Stored the account. Order a certificate with asterias certificate order.";
    if (op == "acme-remove") return "Removed the account. No certificate will be renewed.";
    return "The cluster obtains and renews the certificate. See its state with asterias "
           "certificate list.";
}

int run_certificate_change(Invocation& call) {
    if (const auto read = read_local_inputs(call.arguments); !read)
        return call.caller.fail(kUsage, read.error().context);
    const auto body = call.ask();
    if (!body) return body.error();
    if (call.caller.json)
        std::fputs(body->c_str(), stdout);
    else
        std::puts(outcome_of_certificate(call.arguments.op()));
    return kDone;
}

std::string minute_text(int64_t wall_ms) {
    return utc_text(static_cast<uint64_t>(wall_ms), "%F %R UTC");
}

void print_certificates(const json::Value& reply, const Arguments&) {
    const auto list = admin::from_json<CertificateList>(reply);
    std::vector<std::vector<std::string>> rows{
        {"certificate", "hosts", "state", "expires", "issuer", "next order"}};
    std::string notes;
    for (const CertificateRow& one : list.certificates) {
        const auto next_ms = one.acme ? one.acme->next_attempt_ms : std::nullopt;
        rows.push_back(
            {shown(one.name), shown(join_first(one.acme ? one.acme->hosts : one.hosts, 3)),
             shown(one.state), one.not_after_ms ? minute_text(one.not_after_ms) : "-",
             one.issuer.empty() ? "-" : shown(one.issuer), next_ms ? minute_text(*next_ms) : "-"});
        if (one.acme && !one.acme->trouble.empty())
            notes += without_controls(one.name + " was not issued: " + one.acme->trouble) + "\n";
    }
    if (list.account) notes += "The ACME directory is " + shown(list.account->directory) + ".\n";
    const std::string table = rows.size() == 1 ? "There are no certificates.\n" : table_text(rows);
    std::fputs((table + notes).c_str(), stdout);
}

Parameter member_of_body(const char* name, const char* help) {
    return {.name = name, .help = help, .secret = true, .http_only = true};
}

std::vector<Operation> acme_operations() {
    const OperationGroup group{"acme", "Name the certificate authority (CA) that issues by ACME",
                               "Example: asterias certificate acme remove"};
    return {
        {.name = "acme-set",
         .group = group,
         .help = "Create the ACME account, or replace its settings",
         .footer = "Example: asterias certificate acme set https://ca.example/directory "
                   "--accept-terms",
         .changes = true,
         .parameters =
             {{.name = "directory",
               .help = "URL of the CA's ACME directory",
               .position = "directory",
               .required = true},
              {.name = "accept_terms",
               .type = Parameter::Type::Flag,
               .help = "Agree to the CA's terms of service; this is required"},
              {.name = "email", .help = "Address at which the CA can reach you"},
              {.name = "directory_ca",
               .help = "Verify the CA's server with the certificates in this PEM file, instead of "
                       "those of the system",
               .local = true},
              {.name = "eab_id",
               .help = "Key ID of an external account; its key is read from ASTERIAS_EAB_KEY or "
                       "from standard input"},
              member_of_body("directory_ca_pem", "The certificates that verify the CA's server"),
              member_of_body("eab_key", "The key of the external account, in base64url")},
         .handler = answer_acme_change,
         .run = run_certificate_change},
        {.name = "acme-remove",
         .group = group,
         .help = "Remove the account, which ends all contact with the CA",
         .footer = "Example: asterias certificate acme remove",
         .changes = true,
         .handler = answer_acme_change,
         .run = run_certificate_change}};
}

Operation certificate_change(const char* name, const char* help, const char* example,
                             std::vector<Parameter> parameters = {}) {
    parameters.insert(parameters.begin(),
                      {.name = "name",
                       .help = "Name of the certificate; the one named default serves the hosts "
                               "that no other one has",
                       .position = "name",
                       .required = true});
    return {.name = name,
            .help = help,
            .footer = std::string("Example: asterias certificate ") + example,
            .changes = true,
            .parameters = std::move(parameters),
            .handler = answer_certificate_change,
            .run = run_certificate_change};
}

}  // namespace

AdminCommand certificate_command() {
    AdminCommand command{
        .name = "certificate",
        .help = "Store the proxy's TLS certificates, or obtain them by ACME",
        .is_about_data = true,
        .operations = {
            {.name = "list",
             .help = "List the certificates with their hosts and dates",
             .footer = "Example: asterias certificate list --json",
             .handler = answer_certificate_list,
             .print = print_certificates},
            certificate_change(
                "add", "Store a certificate with its key, or replace one",
                "add shop fullchain.pem privkey.pem",
                {{.name = "chain",
                  .help = "PEM file with the certificate, followed by its intermediates",
                  .position = "chain",
                  .required = true,
                  .local = true},
                 {.name = "key",
                  .help = "PEM file with the private key, unless the first file has it",
                  .position = "key",
                  .local = true},
                 member_of_body("chain_pem", "The certificate, followed by its intermediates"),
                 member_of_body("key_pem", "The private key, unless chain_pem has it")}),
            certificate_change(
                "order", "Obtain a certificate by ACME, and keep renewing it",
                "order shop --hosts shop.example,www.shop.example",
                {{.name = "hosts", .help = "Hosts, separated by commas; by default, the name"}}),
            certificate_change("renew", "Renew a certificate by ACME now", "renew shop"),
            certificate_change("remove", "Remove a certificate and its key", "remove shop")}};
    std::ranges::move(acme_operations(), std::back_inserter(command.operations));
    return command;
}

}  // namespace asterias::app
