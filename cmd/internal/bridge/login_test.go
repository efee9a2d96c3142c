package bridge

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"sluice/bridge/dashboard"
	"sluice/edge/device"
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

func TestCredentialFollowsUsersFile(t *testing.T) {
	b := &Bridge{}
	b.config.Dashboard.Login.Users = filepath.Join(t.TempDir(), "users.yaml")
	seen := map[string]bool{}
	for _, name := range []string{"alice", "alice", "bob"} {
		_, hash := device.NewPassword()
		users := "{name: " + name + ", password: '" + hash + "'}"
		if err := os.WriteFile(b.config.Dashboard.Login.Users, []byte("users: ["+users+"]"), 0o600); err != nil {
			t.Fatal(err)
		}
		login, err := b.login()
		if err != nil {
			t.Fatal(err)
		}
		credential, err := login.Credential(t.Context(), "alice")
		if err != nil || seen[credential] {
			t.Errorf("%s: the credential is still %q: %v", users, credential, err)
		}
		seen[credential] = true
	}
}
