#include "tool/kafka/login.h"

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <ranges>

#include "client/console/secret.h"
#include "proto/http/url.h"
#include "wire/text.h"

namespace asterias::app::from_kafka {
namespace {

constexpr std::string_view kBlanks = " \t\f\r";

// Removes the text up to the first unescaped letter of `ends`, and returns it without escapes.
Result<std::string> take_until(std::string_view& text, std::string_view ends) {
    std::string taken;
    while (!text.empty() && !ends.contains(text[0])) {
        const bool is_escape = text[0] == '\\' && text.size() > 1;
        const char letter = text[is_escape];
        text.remove_prefix(1 + is_escape);
        if (!is_escape) {
            taken += letter;
        } else if (letter == '\r' || letter == '\n') {
            if (letter == '\r' && text.starts_with('\n')) text.remove_prefix(1);
            wire::skip_any(text, kBlanks);
        } else if (letter == 'u') {
            return fail(Errc::InvalidArgument,
                        "--source-config has a \\u escape; write the character in UTF-8");
        } else {
            const size_t control = std::string_view("tnrf").find(letter);
            taken += control == std::string_view::npos ? letter : "\t\n\r\f"[control];
        }
    }
    return taken;
}

std::optional<std::string> take_property(Properties& properties, const std::string& name) {
    auto found = properties.extract(name);
    return found ? std::optional(std::move(found.mapped())) : std::nullopt;
}

// The text is the name of a module, a flag, options of the form name="value", and a semicolon.
Result<> translate_jaas(Properties& properties, std::string_view text) {
    constexpr std::string_view kSpaces = " \t\n";
    wire::skip_any(text, kSpaces);
    const std::string module_name = TRY(take_until(text, kSpaces));
    if (!module_name.ends_with(".PlainLoginModule") && !module_name.ends_with(".ScramLoginModule"))
        return fail(Errc::InvalidArgument,
                    "sasl.jaas.config is understood only for PLAIN and SCRAM. For Kerberos or "
                    "OAuth, write the properties of librdkafka into --source-config");
    for (wire::skip_any(text, kSpaces); !text.empty() && text[0] != ';';
         wire::skip_any(text, kSpaces)) {
        const std::string name = TRY(take_until(text, " \t\n=;"));
        wire::skip_any(text, kSpaces);
        if (!text.starts_with('=')) continue;
        wire::skip_any(text, " \t\n=");
        const bool is_quoted = text.starts_with('"') || text.starts_with('\'');
        const std::string_view ends = is_quoted ? text.substr(0, 1) : " \t\n;";
        text.remove_prefix(is_quoted);
        const std::string value = TRY(take_until(text, ends));
        text.remove_prefix(is_quoted && !text.empty());
        if (name == "username" || name == "password") properties["sasl." + name] = value;
    }
    return {};
}

// librdkafka reads authorities only as PEM, and the client's key as PEM or PKCS #12.
Result<> translate_stores(Properties& properties, const AccessOptions& options) {
    const auto trust_type = take_property(properties, "ssl.truststore.type");
    const auto trust_file = take_property(properties, "ssl.truststore.location");
    const auto trust_text = take_property(properties, "ssl.truststore.certificates");
    properties.erase("ssl.truststore.password");
    if (trust_file && trust_type == "PEM") properties["ssl.ca.location"] = *trust_file;
    if (!options.tls_ca.empty()) properties["ssl.ca.location"] = options.tls_ca;
    if ((trust_file || trust_text) && !properties.contains("ssl.ca.location"))
        return fail(Errc::InvalidArgument,
                    "the truststore of --source-config is not a PEM file. Export its certificates "
                    "with keytool -list -rfc, and name that file with --source-tls-ca");
    const auto key_type = take_property(properties, "ssl.keystore.type");
    const auto key_text = take_property(properties, "ssl.keystore.key");
    properties.erase("ssl.keystore.certificate.chain");
    if (!options.tls_cert.empty()) {
        properties.erase("ssl.keystore.location");
        properties["ssl.certificate.location"] = options.tls_cert;
        properties["ssl.key.location"] =
            options.tls_key.empty() ? options.tls_cert : options.tls_key;
    } else if (key_type == "JKS" || key_text) {
        return fail(Errc::InvalidArgument,
                    "the keystore of --source-config is neither a PEM file nor PKCS12. Convert "
                    "it, or use --source-tls-cert and --source-tls-key");
    } else if (key_type == "PEM") {
        if (const auto file = take_property(properties, "ssl.keystore.location"))
            properties["ssl.certificate.location"] = properties["ssl.key.location"] = *file;
    }
    return {};
}

Result<> translate_java(Properties& properties, const AccessOptions& options) {
    if (const auto jaas = take_property(properties, "sasl.jaas.config"))
        TRY(translate_jaas(properties, *jaas));
    if (const auto alias = take_property(properties, "sasl.mechanisms"))
        properties["sasl.mechanism"] = *alias;
    if (const auto check = properties.find("ssl.endpoint.identification.algorithm");
        check != properties.end() && check->second.empty())
        check->second = "none";
    return translate_stores(properties, options);
}

Result<> add_url(Properties& properties, std::string_view text) {
    const auto malformed = [] {
        return fail(Errc::InvalidArgument,
                    "the URL of Kafka is not kafka://[USER@]HOST[:PORT][,HOST[:PORT]]; its "
                    "password belongs in ASTERIAS_SOURCE_PASSWORD, --source-password-file or "
                    "--source-config");
    };
    const http::Url url =
        http::Url::split(text, http::Url::Syntax::AnyPassword).value_or(http::Url{});
    if (url.authority.empty() || url.has_target() || url.login.value_or("").contains(':'))
        return malformed();
    if (url.login) properties["sasl.username"] = *url.login;
    std::string servers;
    for (const auto part : std::views::split(url.authority, ',')) {
        const auto address = port::Address::parse(std::string_view(part), 9092);
        if (!address) return malformed();
        servers += (servers.empty() ? "" : ",") + address->describe();
    }
    properties.erase("metadata.broker.list");
    properties["bootstrap.servers"] = servers;
    return {};
}

Result<> add_password(Properties& properties, const AccessOptions& options) {
    if (!options.password_file.empty()) {
        const auto password = password_in(options.password_file);
        if (!password)
            return fail(Errc::InvalidArgument,
                        "--source-password-file " + password.error().context);
        properties["sasl.password"] = *password;
    } else if (const char* password = std::getenv("ASTERIAS_SOURCE_PASSWORD")) {
        properties.try_emplace("sasl.password", password);
    }
    if (properties.contains("sasl.password")) return {};
    return fail(Errc::InvalidArgument,
                "the user of Kafka needs a password; set ASTERIAS_SOURCE_PASSWORD, or use "
                "--source-password-file");
}

}  // namespace

Result<Properties> read_properties(std::string_view text) {
    Properties properties;
    for (wire::skip_any(text, " \t\f\r\n"); !text.empty(); wire::skip_any(text, " \t\f\r\n")) {
        if (text[0] == '#' || text[0] == '!') {
            text.remove_prefix(std::min(text.find('\n'), text.size()));
            continue;
        }
        const std::string name = TRY(take_until(text, "=: \t\f\r\n"));
        wire::skip_any(text, kBlanks);
        text.remove_prefix(text.starts_with('=') || text.starts_with(':'));
        wire::skip_any(text, kBlanks);
        properties[name] = TRY(take_until(text, "\r\n"));
    }
    return properties;
}

Result<Properties> login_properties(std::string_view url, const AccessOptions& options,
                                    Properties file) {
    if (!options.tls_name.empty())
        return fail(Errc::InvalidArgument,
                    "--source-tls-name does not apply to Kafka, whose brokers have several names");
    Properties properties = std::move(file);
    TRY(translate_java(properties, options));
    TRY(add_url(properties, url));
    properties.erase("group.id");  // the import joins no group
    if (options.tls_no_verify) properties["enable.ssl.certificate.verification"] = "false";
    const bool has_user = properties.contains("sasl.username");
    if (has_user) {
        properties.try_emplace("sasl.mechanism", "PLAIN");
        TRY(add_password(properties, options));
    }
    std::string& protocol = properties["security.protocol"];
    std::erase(protocol, ' ');
    for (char& letter : protocol)
        letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
    if (protocol.empty()) protocol = "plaintext";
    const bool wants_tls = url.starts_with("kafkas:") || options.tls_no_verify ||
                           !options.tls_ca.empty() || !options.tls_cert.empty();
    if (wants_tls && protocol.ends_with("plaintext"))
        protocol.replace(protocol.rfind("plaintext"), protocol.npos, "ssl");
    if (has_user && !protocol.starts_with("sasl_")) protocol.insert(0, "sasl_");
    return properties;
}

}  // namespace asterias::app::from_kafka
