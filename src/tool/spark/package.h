// tool/spark/package.h: the files of python/pyspark_asterias. module.cmake embeds them.
#pragma once

#include <string_view>

namespace asterias::spark {

std::string_view start_sh();
std::string_view init_py();
std::string_view connection_py();
std::string_view launch_py();
std::string_view mapreduce_py();
std::string_view options_py();
std::string_view pipes_py();
std::string_view reading_py();
std::string_view rows_py();
std::string_view source_py();
std::string_view staging_py();

}  // namespace asterias::spark
