package document_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice/core/payload"
	"sluice/core/payload/document"
	"sluice/core/payload/json"
)

func input(t *testing.T, text string) *payload.Input {
	t.Helper()
	root, err := json.Format{}.ParseIn(new(payload.Arena), []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return &payload.Input{Message: payload.Message{Time: 1797760900000}, Document: root}
}

// The fields of a JSON object have no order, so a time or a unit also applies to the fields before it.
func TestOrderOfFieldsDoesNotMatter(t *testing.T) {
	fields := []string{
		`"temp":21`, `"temp_unit":"C"`, `"rh":{"value":50,"unit":"%"}`, `"ts":1797760800`, `"lat":48.5`, `"lon":-4.5`,
	}
	want := []string{"rh 50 % 1797760800000 &{48.5 -4.5}", "temp 21 C 1797760800000 &{48.5 -4.5}"}
	random := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var shuffled, got []string
		for _, i := range random.Perm(len(fields)) {
			shuffled = append(shuffled, fields[i])
		}
		var out payload.Batch
		document.Extract(input(t, "{"+strings.Join(shuffled, ",")+"}"), &out)
		for _, r := range out.Readings {
			got = append(got, fmt.Sprintf("%s %v %s %d %v", r.Measure, r.Value, r.Unit, r.Time, r.Position))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("%s: got %q, want %q", shuffled, got, want)
		}
	}
}

func TestQualityAppliesToTheValueOrTheOnlyMeasure(t *testing.T) {
	for _, c := range []struct{ object, ofFirstField string }{
		{`{"value":1,"battery":90,"quality":"Bad"}`, "bad"},
		{`{"battery":90,"value":1,"quality":"Bad"}`, ""},
		{`{"value":1,"q":false}`, "bad"},
		{`{"value":1,"qc":true}`, "good"},
		{`{"temp":1,"quality":"Bad"}`, "bad"},
		{`{"temp":1,"rh":2,"quality":"Bad"}`, ""},
	} {
		in := input(t, c.object)
		if got := document.Quality(in, in.Document, &in.Document.Children[0]); got != c.ofFirstField {
			t.Errorf("%s: got %q, want %q", c.object, got, c.ofFirstField)
		}
	}
}
