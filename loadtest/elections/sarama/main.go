// Command sarama writes numbered records with Sarama, or reads them in a group, until SIGTERM.
//
// An error is what SendMessage, Errors, Consume or Close returns. The errors of a session are logged by default, and handled by Sarama;
// so are those of the commits that it makes every second.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/IBM/sarama"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	sarama.Logger = log.New(os.Stderr, "", log.LstdFlags|log.Lmicroseconds)
	config, brokers := sarama.NewConfig(), strings.Split(os.Args[2], ",")
	var err error
	switch os.Args[1] {
	case "produce":
		err = produce(ctx, config, brokers, os.Args[3])
	case "produce-async":
		err = produceAsync(ctx, config, brokers, os.Args[3])
	default:
		err = consume(ctx, config, brokers, os.Args[3], os.Args[4])
	}
	if err != nil {
		say("error %s: %v", os.Args[1], err)
	}
}

// produce writes one record after the other. The AsyncProducer gives what waits behind a record that is sent again no sequence number, before release 1.46.3:
// after the loss of a leader, brokers refuse it or take it for a duplicate. With idempotence, 1.43 needs the SyncProducer, and one goroutine.
func produce(ctx context.Context, config *sarama.Config, brokers []string, topic string) error {
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Idempotent = true
	config.Net.MaxOpenRequests = 1          // idempotence wants it
	config.Producer.Return.Successes = true // so does the SyncProducer
	producer, err := sarama.NewSyncProducer(brokers, config)
	if err != nil {
		return fmt.Errorf("create producer: %w", err)
	}
	for number := 0; ctx.Err() == nil; number++ {
		say("sent %d", number)
		if _, _, err := producer.SendMessage(message(topic, number)); err != nil {
			say("error produce: %v", err)
		} else {
			say("acked %d", number)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return producer.Close()
}

// produceAsync writes with the AsyncProducer, which Sarama's users have without idempotence: see produce. A record whose answer was lost is sent again, and may then be
// there twice, or behind later ones.
func produceAsync(ctx context.Context, config *sarama.Config, brokers []string, topic string) error {
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Return.Successes = true
	producer, err := sarama.NewAsyncProducer(brokers, config)
	if err != nil {
		return fmt.Errorf("create producer: %w", err)
	}
	say("repeats")
	var answers sync.WaitGroup
	answers.Go(func() {
		for m := range producer.Successes() {
			say("acked %d", m.Metadata)
		}
	})
	answers.Go(func() {
		for err := range producer.Errors() {
			say("error produce: %v", err)
		}
	})
	for number := 0; ctx.Err() == nil; number++ {
		say("sent %d", number)
		producer.Input() <- message(topic, number)
		time.Sleep(20 * time.Millisecond)
	}
	producer.AsyncClose()
	answers.Wait()
	return nil
}

func message(topic string, number int) *sarama.ProducerMessage {
	key, value := sarama.StringEncoder("key-"+strconv.Itoa(number%50)), sarama.StringEncoder(strconv.Itoa(number))
	return &sarama.ProducerMessage{Topic: topic, Key: key, Value: value, Metadata: number}
}

func consume(ctx context.Context, config *sarama.Config, brokers []string, topic, name string) error {
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group, err := sarama.NewConsumerGroup(brokers, name, config)
	if err != nil {
		return fmt.Errorf("join the group: %w", err)
	}
	for ctx.Err() == nil { // Consume returns after each rebalance
		if err := group.Consume(ctx, []string{topic}, reader{}); err != nil && !errors.Is(err, context.Canceled) {
			say("error consume: %v", err)
		}
	}
	return group.Close()
}

type reader struct{}

func (reader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (reader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (reader) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case message, ok := <-claim.Messages():
			if !ok {
				return nil
			}
			say("read %d %d %s", message.Partition, message.Offset, message.Value)
			session.MarkMessage(message, "")
		case <-session.Context().Done():
			return nil
		}
	}
}

// say writes a line for the tally in one piece, since several goroutines have something to tell.
func say(format string, values ...any) {
	event := strings.ReplaceAll(fmt.Sprintf(format, values...), "\n", " ")
	fmt.Printf("%d %s\n", time.Now().UnixMilli(), event)
}
