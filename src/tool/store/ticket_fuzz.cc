// The ticket of a store, which a node receives from the command line and from other nodes.
#include <cstdlib>

#include "tool/archive/seal.h"
#include "tool/store/stream_store.h"

using namespace asterias;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* bytes, size_t size) {
    const auto ticket =
        app::decode_ticket(Bytes::copy({reinterpret_cast<const char*>(bytes), size}));
    if (!ticket) return 0;
    if (app::decode_ticket(encode(*ticket)).value() != *ticket) std::abort();
    if (!ticket->remote.empty() && !ticket->rclone_path().starts_with("store:")) std::abort();
    const auto seal = archive::Seal::with_secret(ticket->header, ticket->secret);
    if (seal && seal->secret() != ticket->secret) std::abort();
    return 0;
}
