package payload

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestParseNumberAgreesWithStrconv(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		text := fmt.Sprintf("%.*f", random.IntN(12), random.NormFloat64()*float64(random.Int64N(1<<random.IntN(50)+1)))
		want, err := strconv.ParseFloat(text, 64)
		v, ok := ParseNumber(text)
		if got, _ := v.Float(); err != nil || !ok || got != want {
			t.Fatalf("%s: got %v, want %v (%v)", text, got, want, err)
		}
	}
	for _, text := range []string{"", "-", ".", "-.", "1.2.3", "--1", "1e", "0x10", "1_000", "inf"} {
		if v, ok := ParseNumber(text); ok || v.Kind() != None {
			t.Errorf("%q is taken for %v", text, v)
		}
	}
}
