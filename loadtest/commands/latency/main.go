// Command latency sends commands one at a time to a device that responds at once, and prints how long they take.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"path"
	"slices"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"
)

// warmUp commands open the connections, and are not measured.
const warmUp = 10

func main() {
	broker := flag.String("broker", "127.0.0.1:9092", "Kafka address of the core")
	mqtt := flag.String("mqtt", "127.0.0.1:1883", "MQTT address of the gateway")
	gateway := flag.String("gateway", "gw1", "name of the gateway")
	commands := flag.Int("commands", 1000, "number of commands")
	flag.Parse()
	if err := measure(*broker, *mqtt, *gateway, max(*commands, 1)); err != nil {
		log.Fatal(err)
	}
}

func measure(broker, mqtt, gateway string, commands int) error {
	received := make(chan time.Time, 1)
	device := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + mqtt).SetClientID("latency"))
	if t := device.Connect(); t.Wait() && t.Error() != nil {
		return fmt.Errorf("connect to the gateway: %w", t.Error())
	}
	defer device.Disconnect(0)
	if t := device.Subscribe("$sluice/commands/+", 1, func(c paho.Client, m paho.Message) {
		received <- time.Now()
		c.Publish("$sluice/responses/"+path.Base(m.Topic()), 1, false, "ok")
	}); t.Wait() && t.Error() != nil {
		return fmt.Errorf("subscribe: %w", t.Error())
	}
	sender, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.AllowAutoTopicCreation(), kgo.ProducerLinger(0),
		kgo.DefaultProduceTopic("sluice.commands."+gateway), kgo.ConsumeTopics("sluice.command-states"))
	if err != nil {
		return err
	}
	defer sender.Close()
	var toDevice, toResponse []time.Duration
	for i := range warmUp + commands {
		sent := time.Now()
		if err := execute(sender, fmt.Sprint(sent.UnixNano())); err != nil {
			return err
		}
		if done, at := time.Now(), <-received; i >= warmUp {
			toDevice, toResponse = append(toDevice, at.Sub(sent)), append(toResponse, done.Sub(sent))
		}
	}
	show("until the device has the command", toDevice)
	show("until the sender has the response", toResponse)
	return nil
}

// execute sends a command and waits for its final state.
func execute(sender *kgo.Client, id string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	command := fmt.Sprintf(`{"id":%q,"device":"latency","payload":"on"}`, id)
	if err := sender.ProduceSync(ctx, kgo.StringRecord(command)).FirstErr(); err != nil {
		return fmt.Errorf("send a command: %w", err)
	}
	for ctx.Err() == nil {
		for _, r := range sender.PollFetches(ctx).Records() {
			var s struct {
				State, Reason string
				Final         bool
			}
			if string(r.Key) != id || json.Unmarshal(r.Value, &s) != nil || !s.Final {
				continue
			}
			if s.State != "succeeded" {
				return fmt.Errorf("a command ended as %s: %s", s.State, s.Reason)
			}
			return nil
		}
	}
	return errors.New("a command has no final state after a minute")
}

func show(what string, all []time.Duration) {
	slices.Sort(all)
	ms := func(percent int) float64 { return all[(len(all)-1)*percent/100].Seconds() * 1000 }
	fmt.Printf("%-34s median %.1f ms, p99 %.1f ms, maximum %.1f ms\n", what, ms(50), ms(99), ms(100))
}
