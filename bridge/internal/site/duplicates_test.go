package site

import (
	"testing"
	"time"

	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/decode"
)

func TestDuplicatesAreListedInScopeAndMerged(t *testing.T) {
	w := newTown(t)
	w.o.Registry = inventory.New(inventory.Limits{Total: 99, PerGateway: 99})
	add := inventory.Edit{Device: "fan", Action: inventory.ActionAdd, Set: map[string]string{"place": "north"}}
	must(w.edit(everything, post(editRequest{Edits: []inventory.Edit{add}})))
	m := payload.Message{Key: []byte("hall/fan"), Value: []byte(`{"t": 1}`), Time: time.Now().UnixMilli()}
	decode.Fixed(decode.Default()).WithResolver(w.o.Registry).Decoder().Decode(&m, &decode.Result{Discover: true})
	w.cache.forget()

	if list := must(w.listDuplicates(contractor, get(""))); list.Total != 0 {
		t.Errorf("a pair with a device outside the scope is listed: %+v", list)
	}
	list := must(w.listDuplicates(everything, get("")))
	if list.Total != 1 || list.Duplicates[0].Into.Name != "hall/fan" {
		t.Fatalf("the duplicates are %+v", list)
	}
	must(w.edit(everything, post(editRequest{Edits: list.Duplicates[0].Edits})))
	left := must(w.listDuplicates(everything, get(""))).Total
	if names := w.names(contractor, "q=fan"); names != "hall/fan" || left != 0 {
		t.Errorf("the north has %q, and %d pairs are left", names, left)
	}
}
