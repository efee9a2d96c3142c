package device

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/systopic"
	"sluice/internal/testkit"
)

func TestSplitOfAnUnknownSenderIsNoticed(t *testing.T) {
	senders := []inventory.Sender{{Gateway: "north", User: "device", Client: "a"}, {Gateway: "south", Client: "b"}}
	for _, c := range []struct {
		gateway, sender string
		want            bool
	}{
		{"", "", false}, // it undoes a merge
		{"south", "", false},
		{"", "device", false},
		{"", "b", false},
		{"suoth", "", true},
		{"", "device/a", true},
		{"", "north", true},
	} {
		if got := separatesNothing(inventory.Edit{Gateway: c.gateway, Sender: c.sender}, senders); got != c.want {
			t.Errorf("gateway %q, sender %q: got %t, want %t", c.gateway, c.sender, got, c.want)
		}
	}
}

func TestMisspeltSplitFieldIsNoticed(t *testing.T) {
	cluster := testkit.NewCluster(t, kfake.SeedTopics(1, systopic.Inventory))
	kafka, registry := cluster.Client(), inventory.New(inventory.Limits{Total: 9, PerGateway: 9})
	if err := registry.Refresh(t.Context(), kafka); err != nil {
		t.Fatal(err)
	}
	decoder := decode.Fixed(decode.Default()).WithResolver(registry).Decoder()
	for i := range int64(12) {
		for topic, id := range map[string]int64{"hub": i % 2, "single": 1} {
			m := payload.Message{Key: []byte(topic), Value: fmt.Appendf(nil, `{"id": %d, "t": 1}`, id), Time: i}
			decoder.Decode(&m, &decode.Result{Discover: true})
		}
		if err := registry.Sync(t.Context(), kafka); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct{ args, want string }{
		{"hub split_by=ID --dry-run", `did you mean "id"?`},
		{"--select hub split_by=idd", `did you mean "id"?`},
		{"hub split_by=id", ""},
		{"hub split_by=id", ""},
		{"hub split_by=", ""},
		{"single split_by=chanel", `"single" have not shown alternating values of "chanel"`},
	} {
		var warnings strings.Builder
		c := editCommand()
		c.PersistentFlags().String("output", "text", "") // normally inherited from the root command
		c.SetOut(io.Discard)
		c.SetErr(&warnings)
		c.SetArgs(append(strings.Fields(step.args), "--bootstrap", cluster.ListenAddrs()[0]))
		if err := c.ExecuteContext(t.Context()); err != nil {
			t.Fatalf("%s: %v", step.args, err)
		}
		if got := warnings.String(); !strings.Contains(got, step.want) || step.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", step.args, got, step.want)
		}
	}
}
