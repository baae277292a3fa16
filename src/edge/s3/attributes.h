// edge/s3/attributes.h: the parts, the checksum and the storage class of an object, as reads and
// listings show them. Threading: pure functions.
#pragma once

#include "facet/file/calls.h"
#include "proto/s3/xml.h"

namespace asterias::edge_s3 {

// Returns the checksum of the whole object with these stored headers.
std::optional<s3::Checksum> object_checksum(const std::vector<file::Header>& stored);
// Parses file::Part::checksum, which has the form "crc32:TEXT".
std::optional<s3::Checksum> part_checksum(std::string_view stored);
// Writes a checksum and its type, or nothing.
void add_checksum(s3::Document& document, const std::optional<s3::Checksum>& checksum);
// These write the storage class and the kind of checksum, for a listing.
void add_traits(s3::Document& document, const file::Traits& traits);
void add_traits(s3::Document& document, const file::Multipart& upload);
// Writes the elements that MinIO adds to a listing with metadata=true.
void add_details(s3::Document& document, const file::Details& details);

struct Selection {
    s3::Range range;
    int status = 200;
};
// Returns the bytes that a GET or a HEAD selects by Range or partNumber, and appends the headers
// that describe them. A request with partNumber needs an object from file::Stat::with_parts.
s3::Checked<Selection> select_bytes(const s3::Request& request, const file::Object& object,
                                    http::Pairs& fields);
// Returns the answer to GetObjectAttributes, for an object from file::Stat::with_parts.
s3::Checked<s3::Document> attributes_document(const s3::Request& request,
                                              const file::Object& object);

}  // namespace asterias::edge_s3
