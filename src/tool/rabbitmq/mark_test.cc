#include "tool/rabbitmq/mark.h"

#include <gtest/gtest.h>

#include "proto/amqp/properties.h"

namespace asterias::app::from_rabbitmq {
namespace {

// Each letter is a message. An upper-case one has a high priority, and a digit has a message ID.
std::vector<Delivery> deliveries_of(std::string_view letters, bool are_redelivered = true) {
    std::vector<Delivery> all;
    for (const char letter : letters) {
        const Bytes body = Bytes::copy({&letter, 1});
        amqp::Properties properties;
        if (letter <= '9')
            properties[amqp::Property::MessageId] = body;
        else if (letter <= 'Z')
            properties[amqp::Property::Priority] = amqp::Writer().u8(9).take();
        all.push_back({.is_redelivered = are_redelivered,
                       .message = {.properties = properties.write(), .body = body},
                       .body_bytes = 1});
    }
    return all;
}

// Returns the messages that a resumed import stores.
std::string stored_again(std::string_view batch, std::string_view head,
                         bool are_redelivered = true) {
    Mark mark;
    for (const Delivery& delivery : deliveries_of(batch))
        mark.fingerprints.push_back(fingerprint_of(delivery.message));
    const std::vector<bool> stored = stored_already(deliveries_of(head, are_redelivered), mark);
    std::string rest;
    for (size_t i = 0; i < head.size(); ++i)
        if (!stored[i]) rest += head[i];
    return rest;
}

TEST(RabbitMark, ABatchThatComesBackIsNotStoredAgain) {
    EXPECT_EQ(stored_again("abc", "abcde"), "de");
    EXPECT_EQ(stored_again("123", "345"), "45");
    EXPECT_EQ(stored_again("Abc", "XAbcd"), "Xd");
    EXPECT_EQ(stored_again("123", "1245"), "45");
    EXPECT_EQ(stored_again("", "ab"), "ab");
}

TEST(RabbitMark, ALaterMessageWithTheSameBytesIsNeverDropped) {
    EXPECT_EQ(stored_again("abc", "cabc"), "cabc");
    EXPECT_EQ(stored_again("aaa", "aaaa"), "aaaa");
    EXPECT_EQ(stored_again("a", "aa"), "aa");
    EXPECT_EQ(stored_again("1212", "1212"), "1212");
    EXPECT_EQ(stored_again("Ab", "Ab"), "Ab");
    EXPECT_EQ(stored_again("abc", "ab"), "ab");
    EXPECT_EQ(stored_again("abc", "abc", false), "abc");
}

TEST(RabbitMark, TheCountOfDeliveriesIsNoPartOfAFingerprint) {
    amqp::Properties counted;
    counted[amqp::Property::Headers] =
        amqp::write_table({amqp::Field::of_integer("x-delivery-count", 1)});
    EXPECT_EQ(fingerprint_of({.properties = counted.write()}),
              fingerprint_of({.properties = amqp::Properties().write()}));
}

}  // namespace
}  // namespace asterias::app::from_rabbitmq
