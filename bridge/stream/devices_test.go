package stream

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/decode"
)

func TestDeadDeviceStaysUntilItReportsOrIsRetired(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1))
	defer cluster.Close()
	kafka, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	registry := inventory.New(inventory.Limits{Total: 3, PerGateway: 3})
	if err := registry.Refresh(t.Context(), kafka); err != nil {
		t.Fatal(err)
	}
	decoder := decode.Fixed(decode.Default()).WithResolver(registry).Decoder()
	e := NewEngine("t", []Rule{{Name: "lost", Topic: "t", Function: "silence", Window: 2 * time.Hour}})
	e.SetDecoder(decoder)
	now, offset := time.Now().Add(-40*24*time.Hour), int64(0)
	send := func(key string) {
		value := []byte(`{"level": 3}`)
		decoder.Decode(&payload.Message{Key: []byte(key), Value: value}, &decode.Result{Discover: true})
		offset++
		e.Add(Record{Key: key, Value: value, Time: now.UnixMilli(), Offset: offset})
	}
	after := func(d time.Duration, want string) {
		t.Helper()
		for end := now.Add(d); now.Before(end); {
			now = now.Add(time.Hour)
			e.Advance(now.UnixMilli())
		}
		e.Flush()
		var got []string
		for _, c := range e.Changes() {
			got = append(got, fmt.Sprint(c.Device, " ", c.State, " ", c.Reason))
		}
		if e.Confirm(); fmt.Sprintf("%q", got) != want {
			t.Errorf("the changes are %q, want %s", got, want)
		}
	}
	edit := func(edit inventory.Edit) {
		if _, err := registry.Edit(t.Context(), kafka, "ana", []inventory.Edit{edit}, false); err != nil {
			t.Fatal(err)
		}
		e.SetDecoder(decoder)
	}
	for _, key := range []string{"a", "b", "c", "over-limit"} {
		send(key)
	}
	after(4*time.Hour, `["a firing " "b firing " "c firing " "over-limit firing "]`)
	after(30*24*time.Hour, `["over-limit resolved nothing was heard for too long"]`)
	e.SetDecoder(decode.Fixed(decode.Default()).WithResolver(inventory.New(inventory.Limits{})).Decoder())
	after(time.Hour, `[]`) // as after a restart, until the registry is loaded
	edit(inventory.Edit{Device: "a", Action: inventory.ActionRetire})
	edit(inventory.Edit{Device: "b", Set: map[string]string{"place": "north"}})
	after(time.Hour, `["a resolved its device is retired"]`)
	edit(inventory.Edit{Device: "c2", Action: inventory.ActionAdd})
	edit(inventory.Edit{Device: "c2", Action: inventory.ActionMerge, Into: "c"})
	send("b")
	send("c2")
	after(time.Hour, `["b resolved " "c resolved "]`)
}
