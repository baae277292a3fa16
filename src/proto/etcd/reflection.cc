#include "proto/etcd/reflection.h"

#include <algorithm>
#include <map>
#include <protozero/pbf_writer.hpp>
#include <set>
#include <utility>

#include "proto/etcd/field.h"
#include "proto/grpc/framing.h"

namespace asterias::etcd {

struct ReflectionRequest {
    static const Table kTable;
    Text file_by_filename{}, file_containing_symbol{};
    std::optional<Text> list_services{};
};
ETCD_TABLE(ReflectionRequest, ETCD_FIELD(3, file_by_filename),
           ETCD_FIELD(4, file_containing_symbol), ETCD_FIELD(7, list_services));

namespace {

using Pbf = protozero::pbf_writer;

// The numbers of fields, by message.
struct OfResponse {
    static constexpr uint32_t kRequest = 2, kFiles = 4, kServices = 6, kError = 7;
};
struct OfFile {
    static constexpr uint32_t kPackage = 2, kMessage = 4, kService = 6, kSyntax = 12;
};
struct OfField {
    static constexpr uint32_t kNumber = 3, kLabel = 4, kType = 5, kTypeName = 6;
};
struct OfMethod {
    static constexpr uint32_t kInput = 2, kOutput = 3, kClientStream = 5, kServerStream = 6;
};
// In each message that has them, the name is field 1, and the fields, values or methods are 2.
constexpr uint32_t kNameField = 1, kItemField = 2, kEnumField = 4;
constexpr uint32_t kOptionalLabel = 1, kRepeatedLabel = 3;
// FieldDescriptorProto.Type, indexed by Field::Kind.
constexpr uint32_t kDescribedTypes[] = {3, 4, 13, 8, 14, 12, 9, 11};

void add_text(Pbf& out, uint32_t number, std::string_view text) {
    out.add_string(number, std::string(text));
}

std::string full_name(std::string_view package, const Table& table) {
    return "." + std::string(package) + "." + std::string(table.name);
}

std::string enum_name(const Field& field) { return "Enum_" + std::string(field.name); }

void describe_field(Pbf& message, const Field& field, std::string_view package,
                    const Table& table) {
    Pbf out(message, kItemField);
    add_text(out, kNameField, field.name);
    out.add_uint32(OfField::kNumber, field.number);
    out.add_uint32(OfField::kLabel, field.is_repeated ? kRepeatedLabel : kOptionalLabel);
    out.add_uint32(OfField::kType, kDescribedTypes[std::to_underlying(field.kind)]);
    if (field.nested) add_text(out, OfField::kTypeName, full_name(package, *field.nested));
    if (field.kind == Field::Kind::Enum)
        add_text(out, OfField::kTypeName, full_name(package, table) + "." + enum_name(field));
}

void describe_enum(Pbf& message, const Field& field) {
    Pbf out(message, kEnumField);
    add_text(out, kNameField, enum_name(field));
    for (uint32_t number = 0; number < field.names.size(); ++number) {
        Pbf value(out, kItemField);
        add_text(value, kNameField, field.names[number]);
        value.add_uint32(kItemField, number);
    }
}

void describe_service(Pbf& file, std::span<const Signature> methods, std::string_view service) {
    Pbf out(file, OfFile::kService);
    add_text(out, kNameField, service.substr(service.rfind('.') + 1));
    for (const Signature& one : methods) {
        if (one.service() != service) continue;
        Pbf method(out, kItemField);
        add_text(method, kNameField, one.method());
        add_text(method, OfMethod::kInput, full_name(one.package(), *one.request));
        add_text(method, OfMethod::kOutput, full_name(one.package(), *one.response));
        method.add_bool(OfMethod::kClientStream, one.streams_requests);
        method.add_bool(OfMethod::kServerStream, one.streams_responses);
    }
}

void gather_tables(const Table& table, std::map<std::string_view, const Table*>& tables) {
    if (!tables.emplace(table.name, &table).second) return;
    for (const Field& field : table)
        if (field.nested) gather_tables(*field.nested, tables);
}

void describe_package(Pbf& file, std::span<const Signature> methods, std::string_view package) {
    std::map<std::string_view, const Table*> tables;
    std::set<std::string_view> services;
    for (const Signature& one : methods) {
        if (one.package() != package) continue;
        services.insert(one.service());
        gather_tables(*one.request, tables);
        gather_tables(*one.response, tables);
    }
    add_text(file, kNameField, std::string(package) + ".proto");
    add_text(file, OfFile::kPackage, package);
    for (const auto& [name, table] : tables) {
        Pbf message(file, OfFile::kMessage);
        add_text(message, kNameField, name);
        for (const Field& field : *table) {
            describe_field(message, field, package, *table);
            if (field.kind == Field::Kind::Enum) describe_enum(message, field);
        }
    }
    for (const std::string_view service : services)
        describe_service(file, methods, service);
    add_text(file, OfFile::kSyntax, "proto3");
}

void answer_reflection(Pbf& out, std::span<const Signature> methods,
                       const ReflectionRequest& request) {
    if (request.list_services) {
        Pbf list(out, OfResponse::kServices);
        std::set<std::string_view> listed;
        for (const Signature& one : methods) {
            if (!listed.insert(one.service()).second) continue;
            Pbf service(list, 1);
            add_text(service, kNameField, one.service());
        }
        return;
    }
    // The names of a file and of its symbols all begin with the package and a dot.
    const Text& name = request.file_by_filename.empty() ? request.file_containing_symbol
                                                        : request.file_by_filename;
    const auto found = std::ranges::find_if(methods, [&name](const Signature& one) {
        return name.view().starts_with(std::string(one.package()) + ".");
    });
    Pbf response(out, found == methods.end() ? OfResponse::kError : OfResponse::kFiles);
    if (found == methods.end()) {
        response.add_uint32(1, std::to_underlying(grpc::Code::NotFound));
        return add_text(response, 2, "the etcd port has no such file, symbol or extension");
    }
    Pbf file(response, 1);
    describe_package(file, methods, found->package());
}

}  // namespace

Result<Bytes> reflect(std::span<const Signature> methods, const Bytes& request) {
    const auto asked = TRY(decode<ReflectionRequest>(request));
    std::string text;
    Pbf out(text);
    add_text(out, OfResponse::kRequest, request.view());
    answer_reflection(out, methods, asked);
    return Bytes::copy(text);
}

}  // namespace asterias::etcd
