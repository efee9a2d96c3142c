package natural

import "testing"

func TestKeyOrdersNames(t *testing.T) {
	names := []string{"", "0", "1", "2", "10", "011", "99999999999999999999999", "a", "École 9", "ecole 10",
		"ecole 10 b", "ecole 10a", "lamp-2-9", "Lamp-2-10", "lamp-10-1", "zone"}
	for i := 1; i < len(names); i++ {
		if Key(names[i-1]) >= Key(names[i]) {
			t.Errorf("%q does not precede %q", names[i-1], names[i])
		}
	}
}
