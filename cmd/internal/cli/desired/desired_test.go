package desired

import "testing"

func TestStateExplainsItsReason(t *testing.T) {
	d := device{State: "unreachable", Reason: "ambiguous"}
	if got, want := d.stateText(), "unreachable: several connections or gateways could be meant"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
