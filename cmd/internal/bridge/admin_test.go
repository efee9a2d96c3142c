package bridge

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func adminConfig(mode, data string) Config {
	c := Default()
	c.AdminLogin, c.Data = mode, data
	return c
}

// startLogin returns the users file of a bridge that starts with a configuration, or "" if it has none.
func startLogin(t *testing.T, c Config) string {
	t.Helper()
	if err := c.Validate(); err != nil {
		t.Fatal(err)
	}
	if err := c.addAdminLogin(slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	return c.Dashboard.Login.Users
}

func contentsOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

func admits(t *testing.T, usersFile, password string) bool {
	t.Helper()
	users, err := readUsers(usersFile)
	if err != nil || len(users) != 1 || users[0].Name != "admin" {
		t.Fatalf("the users are %v: %v", users, err)
	}
	return users[0].HasPassword([]byte(password))
}

func TestAdminPasswordIsGeneratedOnce(t *testing.T) {
	c := adminConfig("auto", filepath.Join(t.TempDir(), "new"))
	users, file := startLogin(t, c), filepath.Join(c.Data, "admin.password")
	password, stored := contentsOf(t, file), contentsOf(t, users)
	if len(password) < 20 || !admits(t, users, password) {
		t.Fatalf("the password %q is short or rejected", password)
	}
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others can read the password: %v, %v", info, err)
	}
	if err := os.Mkdir(filepath.Join(c.Data, "history"), 0o700); err != nil {
		t.Fatal(err)
	}
	if startLogin(t, c) != users || contentsOf(t, users) != stored {
		t.Error("a restart has changed the login")
	}

	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if startLogin(t, c) != users || admits(t, users, password) || !admits(t, users, contentsOf(t, file)) {
		t.Error("deleting the file did not reset the password")
	}
}

func TestAdminLoginInAUsedDirectory(t *testing.T) {
	for _, c := range []struct {
		mode, entry string
		want        bool
	}{
		{"auto", "lost+found", true},
		{"auto", "history", true}, // restored to a new host
		{"auto", "history.lock", false},
		{"auto", "history.db", false},
		{"always", "history.lock", true},
		{"never", "lost+found", false},
	} {
		data := t.TempDir()
		if err := os.Mkdir(filepath.Join(data, c.entry), 0o700); err != nil {
			t.Fatal(err)
		}
		if got := startLogin(t, adminConfig(c.mode, data)) != ""; got != c.want {
			t.Errorf("%s in a directory with %s: login %t, want %t", c.mode, c.entry, got, c.want)
		}
	}
}

func TestAdminPasswordFromAFile(t *testing.T) {
	dir := t.TempDir()
	c := adminConfig("always", "")
	c.AdminPasswordFile, c.Dashboard.Login.Users = dir+"/secret", dir+"/logins.yaml"
	if err := c.addAdminLogin(slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), "secret") {
		t.Errorf("a missing password file gives %v", err)
	}
	if err := os.WriteFile(c.AdminPasswordFile, []byte("chosen\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if !admits(t, startLogin(t, c), "chosen") {
		t.Error("the password is rejected")
	}
}

func TestAdminLoginWithOtherSettings(t *testing.T) {
	cluster := adminConfig("auto", t.TempDir())
	cluster.Dashboard.Login.Core = []string{"core:9094"}
	if users := startLogin(t, cluster); users != "" {
		t.Errorf("auto has added %s to another login", users)
	}
	cluster.AdminLogin = "always"
	unused := adminConfig("never", "data")
	unused.AdminPasswordFile = "secret"
	for want, c := range map[string]Config{
		"cannot be combined with dashboard.login.core": cluster,
		"must be never, auto or always":                adminConfig("yes", "data"),
		"requires data":                                adminConfig("auto", ""),
		"requires adminLogin":                          unused,
	} {
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
