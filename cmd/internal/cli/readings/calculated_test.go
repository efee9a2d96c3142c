package readings

import "testing"

func TestTermsOfACalculatedMeasure(t *testing.T) {
	for text, want := range map[string]string{
		"water":                           "-1*water",
		` 0.5*water place="a b" meter-* `: `-0.5*water place="a b" meter-*`,
		"half*water":                      "",
		"tag.role=inflow":                 "",
	} {
		got, err := parseTerm(text, -1)
		if (err != nil) != (want == "") || err == nil && got.String() != want {
			t.Errorf("%q: got %v and %v, want %q", text, got, err, want)
		}
	}
}
