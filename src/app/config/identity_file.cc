#include "app/config/identity_file.h"

#include <fstream>

namespace asterias::app {

Result<node::Identity> identity_in(const std::string& directory) {
    std::ifstream in(directory + "/" + std::string(node::kIdentityFile), std::ios::binary);
    const std::string content{std::istreambuf_iterator<char>(in), {}};
    return node::decode_identity(Bytes::copy(content));
}

}  // namespace asterias::app
