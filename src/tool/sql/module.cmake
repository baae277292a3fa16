module(COLD DEPS base port wire/json wire/admin proto/http proto/resp core/stream facet/job
                 facet/names core/users facet/sql runtime/epoll client client/console client/files
                 tool/job facet/queue
       HEAVY OpenSSL::Crypto)
embed_files(asterias_tool_sql tool/sql/package.h sql::package
            python/asterias_sql/*.py python/asterias_sql/start.sh)
