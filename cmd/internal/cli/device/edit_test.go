package device

import (
	"testing"

	"sluice/core/inventory"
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
