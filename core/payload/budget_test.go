package payload

import (
	"errors"
	"strconv"
	"strings"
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
	named := func(sender, device string) func(int) Owner {
		return func(i int) Owner {
			number := strings.NewReplacer("#", strconv.Itoa(i))
			return Owner{Sender: number.Replace(sender), Device: number.Replace(device)}
		}
	}
	expect("invented measures", named("noisy", "junk/a"), MeasuresMax, ErrTooManyMeasures)
	expect("invented devices", named("noisy", "junk/#"), 7500-MeasuresMax, ErrShareUsed)
	expect("invented client ids", named("c#", "junk/#"), 8750-7500, ErrShareUsed)
	expect("a large honest sender", named("z2m", "zigbee2mqtt/#"), 938, ErrShareUsed)
	expect("small honest senders", named("s#", "d#"), 312, ErrTooManySeries)
	b.Remove(named("noisy", "junk/a")(0))
	expect("after a removal", named("t#", "e#"), 1, ErrTooManySeries)
}
