// proto/zookeeper/subject.h: the subject of a certificate, as the ACL scheme x509 names it.
// Reference: RFC 2253, as Java writes it. Threading: pure functions.
#pragma once

#include <string>

namespace asterias::zookeeper {

// Converts OpenSSL's form "/O=Shop, Inc./CN=ann" to "CN=ann,O=Shop\, Inc.".
std::string distinguished_name(std::string_view subject);

}  // namespace asterias::zookeeper
