package bridge

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"sluice/bridge/dashboard"
)

func TestSessionsFollowUsersFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users.yaml")
	write := func(name string) error {
		return os.WriteFile(file, []byte("users: [{name: "+name+"}]"), 0o600)
	}
	if err := write("alice"); err != nil {
		t.Fatal(err)
	}
	b := &Bridge{}
	b.config.Dashboard.Login.Users = file
	login, err := b.login()
	if err != nil {
		t.Fatal(err)
	}
	check := func(user string, want error) {
		t.Helper()
		if err := login.Recheck(user); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", user, err, want)
		}
	}
	check("alice", nil)
	if err := write("bob"); err != nil {
		t.Fatal(err)
	}
	check("alice", dashboard.ErrPassword)
	check("bob", nil)
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	check("bob", fs.ErrNotExist)
}
