package payload

import (
	"errors"
	"strconv"
	"testing"
)

// fill adds series until one is rejected, and returns how many were accepted.
func fill(b *Budget, owner func(i int) Owner) (int, error) {
	for i := 0; ; i++ {
		if err := b.Add(owner(i)); err != nil {
			return i, err
		}
	}
}

func TestBudgetLeavesRoomForOtherDevices(t *testing.T) {
	b := NewBudget(10_000)
	expect := func(step string, owner func(int) Owner, want int, wantErr error) {
		t.Helper()
		if n, err := fill(b, owner); n != want || !errors.Is(err, wantErr) {
			t.Fatalf("%s: %d series, then %v; want %d, then %v", step, n, err, want, wantErr)
		}
	}
	noisy := Owner{Sender: "noisy", Device: "a"}
	expect("invented measures", func(int) Owner { return noisy }, MeasuresMax, ErrTooManyMeasures)
	expect("invented devices", func(i int) Owner { return Owner{Sender: "noisy", Device: strconv.Itoa(i)} },
		7500-MeasuresMax, ErrSenderShare)
	other := func(i int) Owner { return Owner{Sender: "s" + strconv.Itoa(i), Device: "d" + strconv.Itoa(i)} }
	expect("other senders", other, 2500, ErrTooManySeries)
	b.Remove(noisy)
	expect("after a removal", other, 1, ErrTooManySeries)
}
