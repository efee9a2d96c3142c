package cell

import (
	"fmt"
	"testing"

	"sluice/core/payload"
)

func TestStates(t *testing.T) {
	states, err := ParseStates("0=off; 1 = level >= max;2=reserved;0x3=reserved;")
	if err != nil {
		t.Fatal(err)
	}
	for v, want := range map[payload.Value]string{
		payload.Int(1): "level >= max", payload.Bool(false): "off", payload.Float(3): "reserved",
		payload.Float(0.5): "0.5", payload.Int(7): "7", payload.String("1"): "1",
	} {
		if got := states.Name(v); got != payload.String(want) {
			t.Errorf("the name of %v is %v, want %s", v, got, want)
		}
	}
	for v, want := range map[payload.Value]string{
		payload.String("off"): "0 <nil>", payload.Int(3): "3 <nil>", payload.Bool(true): "1 <nil>",
		payload.String("reserved"): `reserved "reserved" is the name of 2 and 3: send the number`,
		payload.Int(7):             `7 "7" is not one of the states ["level >= max" "off" "reserved" "reserved"]`,
	} {
		if n, err := states.Number(v); fmt.Sprintf("%v %v", n, err) != want {
			t.Errorf("the number of %v is %v, %v; want %s", v, n, err, want)
		}
	}
	for _, text := range []string{"", "off", "0=", "0=a;0=b", "0=a,1=b", "0=a 1 = b", "0.5=a"} {
		if _, err := ParseStates(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
