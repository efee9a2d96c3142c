package deadletter

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/uplink"
	"sluice/core/systopic"
	"sluice/internal/testkit"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func letters(t *testing.T, q *Queue, want int) (all []Letter) {
	t.Helper()
	must(t, q.Each(t.Context(), func(l Letter) error {
		all = append(all, l)
		return nil
	}))
	if len(all) != want {
		t.Fatalf("got %+v, want %d letters", all, want)
	}
	return all
}

func TestSkippedLetterIsResentAsTheOriginalRecord(t *testing.T) {
	for _, withCurrentTime := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cluster := testkit.NewVirtualCluster(t, new(kfake.VirtualNetwork), kfake.SeedTopics(1, "mqtt", systopic.DeadLetter))
			client := cluster.Client(kgo.ConsumeTopics("mqtt"))
			at := time.Now().Add(-time.Hour)
			headers := []kgo.RecordHeader{{Key: "content-type", Value: []byte("text/plain")}}
			must(t, client.ProduceSync(t.Context(), &kgo.Record{
				Topic: systopic.DeadLetter, Key: []byte("meter"), Value: []byte("21"),
				Headers: append(headers, uplink.DeadLetterHeaders("mqtt", "INVALID_RECORD", at.UnixMilli())...),
			}).FirstErr())
			q, err := Open(Options{Dir: t.TempDir(), Brokers: cluster.ListenAddrs(), Connection: cluster.Options()})
			must(t, err)
			defer q.Close()

			must(t, q.Skip(t.Context(), letters(t, q, 1)[0]))
			skipped := letters(t, q, 1)[0]
			if skipped.Position() != "0:1" || skipped.Reason != "INVALID_RECORD" {
				t.Errorf("the skipped letter is %+v", skipped)
			}
			if withCurrentTime {
				at = time.Now()
			}
			cause, err := q.Resend(t.Context(), skipped, withCurrentTime)
			must(t, err)
			must(t, cause)
			letters(t, q, 0)

			r := client.PollFetches(t.Context()).Records()[0]
			got := []any{string(r.Key), string(r.Value), r.Headers, r.Timestamp.UnixMilli()}
			want := []any{"meter", "21", headers, at.UnixMilli()}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("with the current time %t: got %v, want %v", withCurrentTime, got, want)
			}
		})
	}
}
