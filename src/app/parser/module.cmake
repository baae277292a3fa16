module(COLD
       DEPS client/agent tool/agent app/sharing core/dht
            base wire/json facet/route client/console client app/config app/admin app/cli app/server
            tool/transfer tool/rdb tool/follow tool/etcd tool/backup tool/bench tool/dev tool/demo
            tool/rabbitmq tool/job facet/job tool/mapreduce tool/spark tool/sql sim
            app/admin/all
       HEAVY fmt::fmt CLI11::CLI11)
