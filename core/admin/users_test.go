package admin

import (
	"fmt"
	"strings"
	"testing"
)

func TestNewUserNameHasNoSurroundingSpace(t *testing.T) {
	for _, name := range []string{"carl ", " carl", "carl\r", "carl\u00a0"} {
		err := new(Client).CheckUser(t.Context(), name, true)
		if want := fmt.Sprintf("invalid user name %q", name); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
