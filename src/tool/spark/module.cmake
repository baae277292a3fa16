module(COLD DEPS base port wire/json wire/admin facet/job client client/console client/files
                 tool/job tool/mapreduce runtime/epoll)
embed_files(asterias_tool_spark tool/spark/package.h spark::package
            python/pyspark_asterias/*.py python/pyspark_asterias/start.sh)
