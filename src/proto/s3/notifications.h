// proto/s3/notifications.h: the notification configuration of a bucket. The ARN of a rule names its
// target, and chooses whether the rule behaves as in Amazon S3 or as in MinIO.
//
//     arn:aws:sqs:REGION:ACCOUNT:QUEUE      arn:minio:sqs:REGION:QUEUE:amqp
//     arn:aws:sns:REGION:ACCOUNT:TOPIC      arn:minio:sqs:REGION:TOPIC:kafka
//                                           arn:minio:sqs:REGION:NAME:webhook
//
// Threading: values and pure functions.
#pragma once

#include "proto/s3/xml.h"

namespace asterias::s3 {

struct Notification {
    std::string id{}, arn{};
    std::vector<std::string> events{};
    std::string given_prefix{}, given_suffix{};
    // The remaining members are derived from those above.
    std::string prefix{}, suffix{};  // what a key must begin and end with
    bool is_minio = false, is_topic = false, is_webhook = false;
    std::string target{};
};

// Parses the body of PutBucketNotificationConfiguration, and gives each rule an ID. The caller
// checks the names of the events and of the targets.
Checked<std::vector<Notification>> read_notifications(std::string_view text);
// Uses no derived member of the rules.
Document notifications_document(const std::vector<Notification>& rules);

}  // namespace asterias::s3
