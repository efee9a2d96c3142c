package mysql

import "testing"

func TestZeroFill(t *testing.T) {
	for text, want := range map[string]string{"000012.50": "12.50", "0000.50": "0.50", "0000": "0", "-0.5": "-0.5"} {
		if got := string(column{"price", "DECIMAL"}.json([]byte(text))); got != want {
			t.Errorf("%s becomes %s, want %s", text, got, want)
		}
	}
}
