// Usage: sarama LIBRARY ROLE NAME SERVERS
//
// The roles "produce" and "copy" do with Sarama what they do in worker.py. The role "versions" pins
// each Kafka version that Sarama knows, and prints how far a client with that version gets.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

const partitions, abortsEvery = 8, 7

func configure(version sarama.KafkaVersion) *sarama.Config {
	config := sarama.NewConfig()
	config.Version = version
	config.Metadata.Retry.Max = 100
	config.Net.MaxOpenRequests = 1
	config.Producer.Idempotent = version.IsAtLeast(sarama.V0_11_0_0)
	config.Producer.Partitioner = sarama.NewManualPartitioner
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Retry.Max = 300
	config.Producer.Return.Successes = true
	config.Consumer.Offsets.AutoCommit.Enable = false
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	if version.IsAtLeast(sarama.V0_11_0_0) {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	return config
}

func record(topic string, partition int32, value string) *sarama.ProducerMessage {
	encoded := sarama.StringEncoder(value)
	return &sarama.ProducerMessage{Topic: topic, Partition: partition, Value: encoded}
}

// claimHandler lets a function serve as the handler of a consumer group.
type claimHandler func(sarama.ConsumerGroupSession, sarama.ConsumerGroupClaim)

func (claimHandler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (claimHandler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (handle claimHandler) ConsumeClaim(
	session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim,
) error {
	handle(session, claim)
	return nil
}

func produce(ctx context.Context, servers []string, topic string) error {
	producer, err := sarama.NewSyncProducer(servers, configure(sarama.MaxVersion))
	if err != nil {
		return err
	}
	count := 0
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		var records []*sarama.ProducerMessage
		for range 5 * partitions {
			records = append(records, record(topic, int32(count%partitions), strconv.Itoa(count)))
			count++
		}
		if err := producer.SendMessages(records); err != nil {
			return err
		}
	}
	fmt.Println(count)
	return nil
}

// A copier serves all its partitions with one transactional producer.
type copier struct {
	library, name string
	producer      sarama.SyncProducer
	mutex         sync.Mutex
	turns         int
}

func (c *copier) transact(
	session sarama.ConsumerGroupSession, messages []*sarama.ConsumerMessage, commits bool,
) error {
	var records []*sarama.ProducerMessage
	for _, message := range messages {
		records = append(records, record(c.library+".out", message.Partition, string(message.Value)))
	}
	last := messages[len(messages)-1]
	member := sarama.NewConsumerGroupMetadataFromSession(session, last.Topic, nil)
	if err := c.producer.BeginTxn(); err != nil {
		return err
	}
	if err := c.producer.SendMessages(records); err != nil {
		return err
	}
	if err := c.producer.AddMessageToTxnWithGroupMetadata(last, member, nil); err != nil {
		return err
	}
	end, outcome := c.producer.AbortTxn, "aborted"
	if commits {
		end, outcome = c.producer.CommitTxn, "committed"
	}
	if err := end(); err != nil {
		return err
	}
	fmt.Println(outcome, c.name)
	return nil
}

// copyMessages copies `first` and the messages that wait behind it. After an error it calls `fail`,
// which must cancel `ctx`, so that no other partition uses the producer again.
func (c *copier) copyMessages(
	ctx context.Context, fail func(error), session sarama.ConsumerGroupSession,
	first *sarama.ConsumerMessage, rest <-chan *sarama.ConsumerMessage,
) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if ctx.Err() != nil {
		return
	}
	messages := []*sarama.ConsumerMessage{first}
	for range len(rest) {
		messages = append(messages, <-rest)
	}
	var err error
	if c.turns++; c.turns%abortsEvery == 0 {
		err = c.transact(session, messages, false)
	}
	if err == nil {
		err = c.transact(session, messages, true)
	}
	if err != nil {
		fail(err)
	}
}

// run copies records until the first error. Its new producer ends the previous one's transaction
// before the group reads its offsets.
func (c *copier) run(ctx context.Context, servers []string) (err error) {
	config := configure(sarama.MaxVersion)
	config.Producer.Transaction.ID = c.name
	if c.producer, err = sarama.NewSyncProducer(servers, config); err != nil {
		return err
	}
	defer c.producer.Close()
	topic := c.library + ".in"
	group, err := sarama.NewConsumerGroup(servers, topic, configure(sarama.MaxVersion))
	if err != nil {
		return err
	}
	defer group.Close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	handler := func(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) {
		for message := range claim.Messages() {
			c.copyMessages(ctx, fail, session, message, claim.Messages())
		}
	}
	for ctx.Err() == nil && err == nil {
		err = group.Consume(ctx, []string{topic}, claimHandler(handler))
	}
	return errors.Join(err, context.Cause(ctx))
}

func readInGroup(client sarama.Client, topic string) (first *sarama.ConsumerMessage, err error) {
	group, err := sarama.NewConsumerGroupFromClient(topic, client)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	handler := func(_ sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) {
		first = <-claim.Messages()
	}
	err = group.Consume(ctx, []string{topic}, claimHandler(handler))
	return first, err
}

func readAlone(client sarama.Client, topic string) (*sarama.ConsumerMessage, error) {
	consumer, err := sarama.NewConsumerFromClient(client)
	if err != nil {
		return nil, err
	}
	partition, err := consumer.ConsumePartition(topic, 0, sarama.OffsetOldest)
	if err != nil {
		return nil, err
	}
	return <-partition.Messages(), nil
}

// tryVersion returns the steps that succeed with this version, and the error of the next step.
func tryVersion(servers []string, version sarama.KafkaVersion) (string, error) {
	name := "pinned-" + version.String()
	config := configure(version)
	config.Producer.Retry.Max = 20
	client, err := sarama.NewClient(servers, config)
	if err != nil {
		return "", err
	}
	defer client.Close()
	producer, err := sarama.NewSyncProducerFromClient(client)
	if err == nil {
		_, _, err = producer.SendMessage(record(name, 0, name))
	}
	if err != nil {
		return "connects", err
	}
	if !version.IsAtLeast(sarama.V0_11_0_0) {
		return "connects produces", nil
	}
	read := readInGroup
	// With version 3.1, Sarama refuses to send its own JoinGroup request, whatever the broker is.
	if version.IsAtLeast(sarama.V3_1_0_0) && !version.IsAtLeast(sarama.V3_2_0_0) {
		read = readAlone
	}
	if message, err := read(client, name); message == nil || string(message.Value) != name {
		return "connects produces", errors.Join(err, fmt.Errorf("read %v", message))
	}
	return "connects produces consumes", nil
}

func tryVersions(servers []string) {
	var running sync.WaitGroup
	for _, version := range sarama.SupportedVersions {
		running.Go(func() {
			steps, err := tryVersion(servers, version)
			if err != nil {
				log.Printf("%s: %v", version, err)
			}
			fmt.Printf("%s: %s\n", version, steps)
		})
	}
	running.Wait()
}

func main() {
	library, role, name := os.Args[1], os.Args[2], os.Args[3]
	servers := strings.Split(os.Args[4], ",")
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	switch role {
	case "versions":
		tryVersions(servers)
	case "produce":
		if err := produce(ctx, servers, library+".in"); err != nil {
			log.Fatal(err)
		}
	case "copy":
		for ctx.Err() == nil {
			err := (&copier{library: library, name: name}).run(ctx, servers)
			log.Printf("%s begins again: %v", name, err)
			fmt.Println("restarted", name)
		}
	}
}
