package site

import (
	"context"
	"errors"
	"testing"
	"time"

	"sluice/bridge/internal/access/grant"
	"sluice/core/inventory"
)

func TestAScopeCannotClaimTheTimeBeforeAMove(t *testing.T) {
	w, arrival := newTown(t), time.Now().Add(-48*time.Hour)
	apply := func(ctx context.Context, e inventory.Edit) error {
		_, err := w.edit(ctx, post(editRequest{Edits: []inventory.Edit{e}}))
		return err
	}
	move := func(place string, after time.Duration) inventory.Edit {
		return inventory.Edit{Device: idOf("pump"), Set: map[string]string{"place": place}, Moved: arrival.Add(after)}
	}
	err := errors.Join(apply(everything, move("north/a", 0)), apply(contractor, move("north/b", time.Hour)))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range []inventory.Edit{
		move("north/a", -time.Hour), move("south/works", 0),
		{Device: idOf("pump"), Action: inventory.ActionMerge, Into: idOf("lamp-1")},
	} {
		if err := apply(contractor, e); !errors.Is(err, grant.ErrDenied) {
			t.Errorf("%+v gives %v", e, err)
		}
	}
	for ctx, want := range map[context.Context]string{contractor: "", everything: "south/works"} {
		stays := must(w.showDevice(ctx, get("id="+idOf("pump")))).Registry.Stays
		if len(stays) != 2 || stays[0].Place != want || stays[1].Place != "north/a" {
			t.Errorf("the stays are %v, want the first in %q", stays, want)
		}
	}
}
