#include <filesystem>
#include <fstream>
#include <sstream>
#include <sys/stat.h>

#include <gtest/gtest.h>

#include "engine/rocks/packs/store_internal.h"

namespace asterias::engine::packs::places_test {
namespace {

using Surplus = std::map<uint64_t, Folder*>;

TEST(PackPlaces, TheSourceOfAMoveIsKeptIfItsTargetIsLost) {
    Places places("/home", nullptr, 1);
    Folder &from = places.folder_at("/a"), &to = places.folder_at("/b");
    places.offer(1, from, 100);
    places.put(1, to, 100);
    places.lose(to, {1});
    EXPECT_TRUE(places.is_missing({1, 0, 1}));
    EXPECT_EQ(places.take_surplus(from), Surplus());

    places.offer(1, from, 100);
    places.offer(1, to, 100);
    EXPECT_FALSE(places.is_incomplete());
    EXPECT_EQ(places.take_surplus(from), Surplus());
    EXPECT_EQ(places.take_surplus(to), (Surplus{{1, &from}}));
}

TEST(PackPlaces, AWholeCopyReplacesATornOne) {
    Places places("/home", nullptr, 1);
    places.put(1, places.home, 50);
    places.miss(1, 100);
    EXPECT_FALSE(places.is_missing({1, 0, 50}));
    EXPECT_TRUE(places.is_missing({1, 50, 50}));
    places.offer(1, places.folder_at("/a"), 100);
    EXPECT_FALSE(places.is_missing({1, 50, 50}));
    EXPECT_EQ(places.take_surplus(places.home), (Surplus{{1, &places.folder_at("/a")}}));
}

TEST(PackPlaces, ACopyHasTheBytesAndTheHolesOfItsSource) {
    constexpr size_t kPart = size_t{2} << 20;
    std::string directory = testing::TempDir() + "packs-XXXXXX";
    ASSERT_TRUE(::mkdtemp(directory.data()));
    Places places(directory, nullptr, 1);
    Folder& disk = places.folder_at(directory + "/disk");
    EXPECT_FALSE(disk.probe(false));
    ASSERT_TRUE(disk.probe(true));
    EXPECT_EQ(places.folder_at(directory + "/./disk").probe(true).error().code, Errc::Conflict);

    const std::string data(kPart, 'x'), hole(kPart, '\0');
    std::ofstream(places.home.path_of(1)).seekp(kPart) << data;
    std::filesystem::resize_file(places.home.path_of(1), 3 * kPart);
    EXPECT_EQ(disk.copy_from(places.home, 1, false).value(), 3 * kPart);
    std::ostringstream copy;
    copy << std::ifstream(disk.path_of(1)).rdbuf();
    EXPECT_TRUE(copy.view() == hole + data + hole);
    struct stat about{};
    ASSERT_EQ(::stat(disk.path_of(1).c_str(), &about), 0);
    EXPECT_LT(static_cast<size_t>(about.st_blocks) * 512, 2 * kPart);
    EXPECT_EQ(disk.copy_from(places.home, 2, false).error().code, Errc::Corrupt);

    Folder& alias = places.folder_at(directory + "/./disk");
    EXPECT_TRUE(places.home.has_own_file(1, disk));
    EXPECT_FALSE(alias.has_own_file(1, disk));
    disk.remove(1);
    EXPECT_FALSE(places.home.has_own_file(1, disk));
    std::filesystem::remove_all(directory);
}

}  // namespace
}  // namespace asterias::engine::packs::places_test
