// wire/rdb/document.h: the values of modules, of which the documents of RedisJSON are read.
//
//     module value = {id: nine characters and a version} {tag, datum}... {0}
//
// The first datum of a document is its text in the versions 2 and 3. In version 4, which Redis 8.8
// writes, it is CBOR (RFC 8949) with typed arrays (RFC 8746). Threading: pure functions.
#pragma once

#include "wire/rdb/format.h"
#include "wire/rdb/input.h"

namespace asterias::rdb {

// "ReJSON-RL" in version 3, which every RedisJSON from 2.0 on reads.
inline constexpr uint64_t kDocumentModule = 0x45E2'5238'DF91'2C03;
inline constexpr uint8_t kModuleString = 5, kModuleEnd = 0;

// Type::Json, or Type::Module for a value that is only skipped.
Type type_of_module(uint64_t id);
// Reads what follows the id. A document has one element, whose value is its text.
void read_module_value(Input& in, uint64_t id, const Visitor& visit);

// Errors: Corrupt; Limit if the text would be longer than `bytes_max`.
Result<std::string> text_of_cbor(std::string_view cbor, size_t bytes_max);

}  // namespace asterias::rdb
