// tool/dev/dev.h: asterias dev, a cluster on this machine.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace asterias::app {

struct OptionalDoor {
    const char *name, *label;
    uint16_t usual_port;
    const char* package;  // of Debian, with the client
    const char* lines;    // for the card

    std::string flag() const { return std::string("--") + name + "-port"; }
};

inline constexpr OptionalDoor kOptionalDoors[] = {
    {"etcd", "etcd", 2379, "etcd-client", "etcdctl --endpoints {at} put hello world"},
    {"amqp", "AMQP", 5672, "amqp-tools", "amqp-declare-queue --url amqp://{at} -d -q greetings"},
    {"kafka", "Kafka", 9092, "kcat", "echo hello | kcat -b {at} -P -t greetings"},
    {"mqtt", "MQTT", 1883, "mosquitto-clients",
     "mosquitto_pub -h 127.0.0.1 -p {port} -t hello -m world -r"},
    {"s3", "S3", 9000, "awscli",
     "aws --endpoint-url http://{at} --no-sign-request s3 mb s3://hello\n"
     "curl 'http://{at}/webhdfs/v1/?op=LISTSTATUS'"},
    {"dns", "DNS", 8600, "bind9-dnsutils",
     "{asterias} service register hello {http} --node {http}\n"
     "dig @127.0.0.1 -p {port} +short hello.service.asterias. SRV"},
    {"proxy", "Proxy", 8000, "",
     "{asterias} service register hello {http} --node {http}\n"
     "{asterias} route add hello --service hello --path /livez --node {http}\n"
     "curl http://{at}/livez"},
    {"sql", "SQL", 5432, "",
     "# at port {port}; needs the packages bubblewrap postgresql patroni python3-etcd\n"
     "url=$({asterias} sql create hello --node {http}) && psql \"$url\" -c 'select 1'"},
    {"sql-read", "SQL read", 5442, "", "# the same databases, from standbys, at port {port}"},
};

struct DevOptions {
    std::string program = "asterias";  // as it was called: the card's commands can be copied
    std::string data = "asterias-data";
    uint32_t nodes = 1;
    uint32_t shards = 1;
    uint16_t resp_port = 6379;  // of the first node; the others follow
    uint16_t http_port = 8080;
    uint16_t peer_port = 7400;
    std::map<std::string, uint16_t> ports;  // of kOptionalDoors, by name; 0 if it is not given
    bool jobs = false;                      // the nodes run programs
    std::string jobs_paths;                 // as `serve` takes it
    bool all_ports = false;                 // opens the optional ports whose usual numbers are free
    uint16_t dashboard_port = 0;            // 0: the usual one, or any if that is taken
    std::vector<std::string> keyspaces;
    std::string cache;  // of each node, as `serve` takes it; empty: a part of its default
    std::string log_level = "warn";
    bool json = false;
};
int run_dev(const DevOptions& options);

}  // namespace asterias::app
