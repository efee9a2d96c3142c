package packed

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestTableAgreesWithAMap(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var table Table
	values, slots := map[string][]byte{}, map[string]Slot{}
	for step := range 40_000 {
		keys := []int{3, 400}[step/5000%2]
		newKey := func() string { n := r.IntN(keys); return strings.Repeat(fmt.Sprint(n, "/"), n%50) }
		key, other, value := newKey(), newKey(), bytes.Repeat([]byte{byte(step)}, r.IntN(1<<r.IntN(9)))
		s, found := table.Find([]byte(key))
		if want, known := slots[key]; found != known || s != want {
			t.Fatalf("step %d: %q is in slot %d (%v), want %d (%v)", step, key, s, found, want, known)
		}
		_, taken := slots[other]
		switch action := r.IntN(5); {
		case !found:
			slots[key], values[key] = table.Add([]byte(key)), nil
		case action == 0:
			table.Append(s, value)
			values[key] = append(values[key], value...)
		case action == 1 && !taken:
			table.Rename(s, []byte(other))
			delete(slots, key)
			slots[other], values[other] = s, nil
		case action == 2:
			table.Delete(s)
			delete(slots, key)
		default:
			table.Set(s, value)
			values[key] = value
		}
		if step%100 != 0 {
			continue
		}
		all := slices.Collect(table.All())
		for _, s := range all {
			if key, value := table.At(s); slots[string(key)] != s || !bytes.Equal(value, values[string(key)]) {
				t.Fatalf("step %d: slot %d has %q: %v", step, s, key, value)
			}
		}
		if len(all) != len(slots) || table.Len() != len(slots) {
			t.Fatalf("step %d: %d slots and the length %d, want %d", step, len(all), table.Len(), len(slots))
		}
	}
}

func TestDictionaryKeepsTextsBeyondItsLimit(t *testing.T) {
	var d Dictionary
	const name, phrases = "pump", 3000
	texts := func(i int) []string {
		return []string{"", name, fmt.Sprintf("%0200d/pump/pump", i), "pum"}
	}
	var encoded [phrases][]byte
	for i := range encoded {
		encoded[i] = d.AppendTexts(nil, name, texts(i)...)
	}
	for i, data := range encoded {
		got := make([]string, 4)
		rest := d.CutTexts(append(data, 7), name, &got[0], &got[1], &got[2], &got[3])
		again := d.AppendTexts(nil, name, texts(i)...)
		if !slices.Equal(got, texts(i)) || !bytes.Equal(rest, []byte{7}) || !bytes.Equal(again, data) {
			t.Fatalf("phrase %d: %q and the rest %v", i, got, rest)
		}
	}
	shared := d.AppendTexts(nil, "fan", "", "fan", fmt.Sprintf("%0200d/fan/pump", 0), "pum")
	if len(shared) != 1 || len(encoded[phrases-1]) < 200 {
		t.Errorf("a shared phrase has %d bytes, and one beyond the limit %d", len(shared), len(encoded[phrases-1]))
	}
}
