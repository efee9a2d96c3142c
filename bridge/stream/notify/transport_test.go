package notify

import (
	"errors"
	"testing"
)

func TestErrorTellsOfAPartialDelivery(t *testing.T) {
	unknown := errors.New("unknown")
	for want, results := range map[string][]Result{
		"sent to 2 of 3 addresses; b: unknown": {{"a", nil}, {"b", unknown}, {"c", nil}},
		"b: unknown":                           {{"b", unknown}},
	} {
		err := errorOf(results)
		if !errors.Is(err, unknown) || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
