package bridge

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sluice/bridge"
	"sluice/core/secret"
	"sluice/core/vfs"
)

// The values of adminLogin.
const (
	loginNever  = "never"
	loginAuto   = "auto"
	loginAlways = "always"
)

const (
	adminName = "admin"
	// These files are in the data directory, unless settings name others.
	adminPasswordFile = "admin.password"
	adminUsersFile    = "users.yaml"
)

func (c *Config) validateAdminLogin() error {
	login := &c.Dashboard.Login
	switch {
	case c.AdminLogin == loginNever && c.AdminPasswordFile != "":
		return errors.New("adminPasswordFile: requires adminLogin: always or auto")
	case c.AdminLogin == loginNever:
		return nil
	case c.AdminLogin != loginAuto && c.AdminLogin != loginAlways:
		return fmt.Errorf("adminLogin: %q: must be never, auto or always", c.AdminLogin)
	case c.AdminLogin == loginAuto && c.hasLogin():
		return nil
	case len(login.Core) > 0:
		return errors.New("adminLogin: always cannot be combined with dashboard.login.core: remove one of them")
	case c.Data == "" && (login.Users == "" || c.AdminPasswordFile == ""):
		return errors.New("adminLogin: requires data, the directory in which the bridge stores the login")
	}
	return nil
}

func (c *Config) hasLogin() bool {
	login := &c.Dashboard.Login
	return len(login.Core) > 0 || login.Users != "" || login.OIDC.Issuer != ""
}

// addAdminLogin applies adminLogin: it stores the administrator in a users file, and makes the dashboard use that file.
func (c *Config) addAdminLogin(logger *slog.Logger) error {
	if c.AdminLogin != loginAlways && (c.AdminLogin != loginAuto || c.hasLogin()) {
		return nil
	}
	if c.AdminLogin == loginAuto {
		open, err := usedWithoutLogin(c.Data)
		if err != nil {
			return err
		}
		if open { // its scripts, Grafana and Prometheus have no credentials
			logger.Warn("the dashboard has no login, because its data directory was used without one; "+
				"to add one, set adminLogin to always", "dir", c.Data)
			return nil
		}
	}
	login := &c.Dashboard.Login
	login.Users = cmp.Or(login.Users, filepath.Join(c.Data, adminUsersFile))
	login.Administrators = append(slices.Clone(login.Administrators), adminName)
	login.RolesOnly = true
	if err := c.Config.Validate(); err != nil {
		return err
	}
	// The users file comes first: once it exists, the directory is one with a login.
	if err := createFile(login.Users, "users: []\n"); err != nil {
		return err
	}
	passwordFile := c.AdminPasswordFile
	if passwordFile == "" {
		passwordFile = filepath.Join(c.Data, adminPasswordFile)
		if err := createFile(passwordFile, rand.Text()+"\n"); err != nil {
			return err
		}
	}
	logger.Info("the dashboard requires a login", "user", adminName, "password_file", passwordFile)
	return storeAdmin(login.Users, passwordFile)
}

// usedWithoutLogin reports whether a data directory has files of a bridge, but no users file.
func usedWithoutLogin(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	used := false
	for _, entry := range entries {
		name := entry.Name()
		if name == adminUsersFile || name == adminPasswordFile {
			return false, nil
		}
		// A new volume may have the first two. A restore writes only the history, and must not remove a site's login.
		if name != "lost+found" && !strings.HasPrefix(name, ".") && name != "history" {
			used = true
		}
	}
	return used, nil
}

// storeAdmin gives the administrator the password in a file. It keeps a matching hash, because a new one ends the
// user's sessions and tokens.
func storeAdmin(usersFile, passwordFile string) error {
	password, err := secret.ReadFile(passwordFile)
	if err != nil {
		return err
	}
	users, err := readUsers(usersFile)
	if err != nil {
		return err
	}
	isCurrent := func(u bridge.User) bool { return u.Name == adminName && u.HasPassword([]byte(password)) }
	if slices.ContainsFunc(users, isCurrent) {
		return nil
	}
	return SetPassword(usersFile, adminName, password)
}

// createFile atomically creates a file that only its owner can read, unless it exists.
func createFile(name, text string) error {
	if _, err := os.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	dir := filepath.Dir(name)
	if err := vfs.OS.MkdirAll(dir); err != nil {
		return err
	}
	temp, err := os.CreateTemp(dir, ".login-*")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(temp.Name()) }() // it is gone after the rename
	_, err = temp.WriteString(text)
	if err := errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return err
	}
	if err := os.Rename(temp.Name(), name); err != nil {
		return err
	}
	return vfs.OS.SyncDir(dir)
}
