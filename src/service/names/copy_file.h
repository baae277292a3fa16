// service/names/copy_file.h: the copy of a node on its disk, so that DNS answers after a restart
// without a majority (docs/internals/formats/names.md). It is only a cache.
// 1. Changes are appended. When they outweigh the content, a new file replaces the old one.
// 2. Damage among the changes makes the copy older, and damage in the content makes it missing.
// 3. After an error the file is written anew, and the node goes on.
// Threading: shard 0.
#pragma once

#include "port/disk.h"
#include "service/names/parts.h"

namespace asterias::names {

class CopyFile {
public:
    struct Frame {
        Position position;  // of the copy behind these entries
        std::vector<Bytes> entries;
    };

    CopyFile(const NamesParts& parts, const SharedCopy& copy);

    // Returns the frames up to the first damaged one, and none if there is no file.
    port::Task<std::vector<Frame>> load();
    // The copy has taken these entries. Requires: it is not Missing.
    void add(const Frame& frame);
    void close();
    // Why the last write has failed, or an empty text.
    const std::string& trouble() const { return trouble_; }

private:
    port::Task<> run();
    port::Task<Result<void>> append();
    port::Task<Result<void>> rewrite();
    // Moves `after` on. Returns no entries at the end.
    std::vector<Bytes> next_instances(std::string& after) const;
    std::vector<Bytes> next_links(std::string& after) const;
    std::vector<Bytes> next_rule(std::string& after) const;

    const NamesParts& parts_;
    const SharedCopy& copy_;
    const std::string path_;
    std::unique_ptr<port::File> file_;
    uint64_t bytes_ = 0, rewritten_bytes_ = 0;
    Position position_;  // of the copy
    std::vector<Bytes> queued_;
    size_t queued_bytes_ = 0;
    bool needs_rewrite_ = true, is_running_ = false, is_closed_ = false;
    std::string trouble_;
    Gauge& saved_revision_;
};

}  // namespace asterias::names
