module(COLD DEPS base port wire/json wire/admin facet/job client client/console tool/job
                 tool/mapreduce)
foreach(name start.sh __init__.py connection.py launch.py mapreduce.py options.py pipes.py
             reading.py rows.py source.py staging.py)
  string(REPLACE "__" "" function ${name})
  string(REPLACE "." "_" function ${function})
  embed_text(asterias_tool_spark python/pyspark_asterias/${name} tool/spark/package.h
             spark::${function})
endforeach()
