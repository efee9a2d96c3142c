package cli

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/sys/unix"

	"sluice/cmd/internal/conf"
	"sluice/core/hint"
)

// Profiles is a file of named connection profiles.
type Profiles struct {
	// Name of the profile that commands use by default.
	Current string `yaml:"current,omitempty" json:"current"`
	// Connection profiles by name.
	Profiles map[string]Profile `yaml:"profiles" json:"profiles"`
}

// Profile holds values for the connection flags. In a file, paths are relative to that file.
type Profile struct {
	// Kafka addresses of the cluster.
	Bootstrap []string `yaml:"bootstrap,omitempty" json:"bootstrap,omitempty"`
	// HTTP addresses of nodes.
	HTTP []string `yaml:"http,omitempty" json:"http,omitempty"`
	// URLs of the schema registry.
	Registry []string `yaml:"registry,omitempty" json:"registry,omitempty"`
	// URL of the dashboard. Its certificate is verified with `tls.ca`.
	Bridge string `yaml:"bridge,omitempty" json:"bridge,omitempty"`

	BridgeLogin BridgeLogin `yaml:"bridgeLogin,omitempty" json:"bridgeLogin,omitzero"`
	TLS         ProfileTLS  `yaml:"tls,omitempty" json:"tls,omitzero"`
	SASL        ProfileSASL `yaml:"sasl,omitempty" json:"sasl,omitzero"`
}

// BridgeLogin corresponds to the flags --user, --password-file and --token-file of the commands that use the bridge.
type BridgeLogin struct {
	// User of the dashboard.
	User string `yaml:"user,omitempty" json:"user,omitempty"`
	// File that contains the user's password. If empty, commands prompt for it.
	PasswordFile string `yaml:"passwordFile,omitempty" json:"passwordFile,omitempty"`
	// File that contains an API token of the dashboard, as an alternative to a user.
	TokenFile string `yaml:"tokenFile,omitempty" json:"tokenFile,omitempty"`
}

// ProfileTLS corresponds to the flags --tls and --tls-*.
type ProfileTLS struct {
	// Use TLS even if no certificate or CA file is set.
	Enabled bool `yaml:"enabled,omitempty" json:"enabled,omitempty"`
	// CA certificate (PEM) for the cluster's certificates.
	CA string `yaml:"ca,omitempty" json:"ca,omitempty"`
	// Client certificate (PEM) for mTLS.
	Cert string `yaml:"cert,omitempty" json:"cert,omitempty"`
	// Private key of the client certificate (PEM).
	Key string `yaml:"key,omitempty" json:"key,omitempty"`
}

// ProfileSASL corresponds to the flags --sasl and --sasl-*.
type ProfileSASL struct {
	// `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512` or `OAUTHBEARER`.
	Mechanism string `yaml:"mechanism,omitempty" json:"mechanism,omitempty"`
	// User name for PLAIN and SCRAM.
	User string `yaml:"user,omitempty" json:"user,omitempty"`
	// File that contains the password.
	PasswordFile string `yaml:"passwordFile,omitempty" json:"passwordFile,omitempty"`
	// File that contains a token for OAUTHBEARER.
	TokenFile string `yaml:"tokenFile,omitempty" json:"tokenFile,omitempty"`
}

// userFile returns the name of the user's profiles, or "" if there is no home directory.
func userFile() string {
	file := conf.Getenv("SLUICE_PROFILES", "file")
	if dir, err := os.UserConfigDir(); file == "" && err == nil {
		file = filepath.Join(dir, "sluice", "profiles.yaml")
	}
	return file
}

// UserProfiles loads the user's profiles. Their file need not exist.
func UserProfiles() (*Profiles, error) {
	// Services and `sudo -u` often have no home directory, or one that they cannot enter.
	if _, err := os.Stat(userFile()); err != nil {
		return &Profiles{Profiles: map[string]Profile{}}, nil
	}
	return LoadProfiles(userFile())
}

// LoadProfiles reads a file and makes its paths absolute.
func LoadProfiles(file string) (*Profiles, error) {
	var loaded Profiles
	if err := conf.Load(file, &loaded); err != nil {
		return nil, err
	}
	out := &Profiles{Current: loaded.Current, Profiles: make(map[string]Profile)}
	for name, p := range loaded.Profiles {
		if err := p.Resolve(filepath.Dir(file)); err != nil {
			return nil, err
		}
		out.Profiles[name] = p
	}
	return out, nil
}

// Validate implements conf.Validator.
func (ps *Profiles) Validate() error {
	for _, name := range slices.Sorted(maps.Keys(ps.Profiles)) {
		p := ps.Profiles[name]
		switch {
		case name == "" || isPath(name):
			return fmt.Errorf("invalid profile name %q: it must not be empty or look like a file name", name)
		case len(p.Bootstrap)+len(p.HTTP)+len(p.Registry) == 0 && p.Bridge == "":
			return fmt.Errorf("profile %s: a bootstrap or http address is required, or a bridge", name)
		case p.BridgeLogin != BridgeLogin{} && p.Bridge == "":
			return fmt.Errorf("profile %s: a login for the bridge requires the bridge's URL", name)
		case p.BridgeLogin.User != "" && p.BridgeLogin.TokenFile != "":
			return fmt.Errorf("profile %s: give the bridge's login as a user or as a token, not both", name)
		case p.BridgeLogin.User == "" && p.BridgeLogin.PasswordFile != "":
			return fmt.Errorf("profile %s: the bridge's password file requires a user", name)
		case (p.TLS.Cert == "") != (p.TLS.Key == ""):
			return fmt.Errorf("profile %s: a client certificate and its key must be given together", name)
		}
		for _, address := range slices.Concat(p.Bootstrap, p.HTTP) {
			if err := conf.CheckAddress("profile "+name, address); err != nil {
				return err
			}
		}
	}
	if _, ok := ps.Profiles[ps.Current]; !ok && ps.Current != "" {
		return fmt.Errorf("the \"current\" field of the profiles file names the profile %q, which does not exist",
			ps.Current)
	}
	return nil
}

// isPath reports whether the value of --profile is a file rather than a name.
func isPath(s string) bool {
	return strings.Contains(s, "/") || filepath.Ext(s) == ".yaml" || filepath.Ext(s) == ".yml"
}

// Get returns the named profile.
func (ps *Profiles) Get(name string) (Profile, error) {
	if p, ok := ps.Profiles[name]; ok {
		return p, nil
	}
	err := fmt.Errorf("profile %q does not exist", name)
	if name == "" {
		err = errors.New("no profile is selected")
	}
	names := cmp.Or(strings.Join(slices.Sorted(maps.Keys(ps.Profiles)), ", "), "none")
	return Profile{}, hint.With(err, "available profiles: "+names+"; see `sluice profile --help`")
}

// UpdateUserProfiles changes the user's profiles and saves them atomically. It waits for concurrent updates.
func UpdateUserProfiles(change func(*Profiles) error) error {
	file := userFile()
	if file == "" {
		return errors.New("save profiles: there is no home directory; set SLUICE_PROFILES to a file name")
	}
	if target, err := filepath.EvalSymlinks(file); err == nil {
		file = target // keep a link, as dotfile managers create them
	}
	lock, err := lockDir(filepath.Dir(file))
	if err != nil {
		return fmt.Errorf("save profiles: %w", err)
	}
	defer lock.Close()
	profiles, err := UserProfiles()
	if err != nil {
		return err
	}
	if err := change(profiles); err != nil {
		return err
	}
	text, err := yaml.Marshal(profiles)
	if err == nil {
		err = ReplaceFile(file, text, 0o640)
	}
	if err != nil {
		return fmt.Errorf("save profiles: %w", err)
	}
	return nil
}

// lockDir creates a directory if necessary, and locks it until the result is closed.
func lockDir(name string) (*os.File, error) {
	if err := os.MkdirAll(name, 0o700); err != nil {
		return nil, err
	}
	dir, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), dir.Close())
	}
	return dir, nil
}

// Resolve makes the profile's paths absolute. A leading ~/ is the home directory.
func (p *Profile) Resolve(dir string) (err error) {
	paths := []*string{
		&p.TLS.CA, &p.TLS.Cert, &p.TLS.Key, &p.SASL.PasswordFile, &p.SASL.TokenFile,
		&p.BridgeLogin.PasswordFile, &p.BridgeLogin.TokenFile,
	}
	for _, path := range paths {
		if rest, ok := strings.CutPrefix(*path, "~/"); ok {
			*path = filepath.Join(os.Getenv("HOME"), rest)
		} else if *path != "" && !filepath.IsAbs(*path) {
			if *path, err = filepath.Abs(filepath.Join(dir, *path)); err != nil {
				return err
			}
		}
	}
	return nil
}

// Flags returns the values that the profile sets, by flag name.
func (p *Profile) Flags() map[string]string {
	flags := map[string]string{
		"bootstrap": strings.Join(p.Bootstrap, ","), "http": strings.Join(p.HTTP, ","),
		"registry": strings.Join(p.Registry, ","),
		"tls-ca":   p.TLS.CA, "tls-cert": p.TLS.Cert, "tls-key": p.TLS.Key,
		"sasl": p.SASL.Mechanism, "sasl-user": p.SASL.User,
		"sasl-password-file": p.SASL.PasswordFile, "sasl-token-file": p.SASL.TokenFile,
		"bridge": p.Bridge, "bridge-user": p.BridgeLogin.User,
		"bridge-password-file": p.BridgeLogin.PasswordFile, "bridge-token-file": p.BridgeLogin.TokenFile,
	}
	if p.TLS.Enabled {
		flags["tls"] = "true"
	}
	maps.DeleteFunc(flags, func(_, value string) bool { return value == "" })
	return flags
}
