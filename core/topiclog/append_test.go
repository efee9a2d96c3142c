package topiclog

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/systopic"
)

func TestConcurrentAppendsLoseNothingInARecreatedTopic(t *testing.T) {
	withRig(t, func(r *rig) {
		const topic, writers = systopic.Changes, 8
		c := r.client(kgo.MetadataMinAge(100 * time.Millisecond))
		defer c.Close()
		for round := range 4 {
			var writing sync.WaitGroup
			for i := range writers {
				writing.Go(func() {
					time.Sleep(time.Duration(i*round) * 20 * time.Millisecond)
					record := &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: []byte("v")}
					if err := Append(r.Context(), c, record).FirstErr(); err != nil {
						r.Errorf("round %d: %v", round, err)
					}
				})
			}
			writing.Wait()
			var calls transcript
			r.must(Refresh(r.Context(), c, topic, new(Position), &calls))
			if len(calls) != writers+1 {
				r.Errorf("round %d: the topic has %q", round, calls)
			}
			r.must(r.fake.DeleteTopic(topic))
			if round%2 == 1 {
				r.must(r.fake.CreateTopic(topic, 1, nil))
			}
		}
	})
}

func TestAppendNamesADeniedTopicAndWritesTheOthers(t *testing.T) {
	withRig(t, func(r *rig) {
		c, denied := r.client(), systopic.CommandsOf("depot")
		defer c.Close()
		r.fake.Fault(kfake.Fault{Topic: denied, Err: kerr.TopicAuthorizationFailed, Count: -1})
		err := Append(r.Context(), c,
			&kgo.Record{Topic: denied}, &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte("v")}).FirstErr()
		if !errors.Is(err, kerr.TopicAuthorizationFailed) || !strings.Contains(err.Error(), "write to topic "+denied) {
			r.Errorf("got %v", err)
		}
		r.expect("k=v .")
	})
}
