package cli

import (
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"sluice/cmd/internal/conf"
)

// PackagedDir has the configuration files that the systemd units of the packages use. Tests change it.
var PackagedDir = "/etc/sluice"

// localDialTimeout is ample for a connection within this machine.
const localDialTimeout = time.Second

// installed has the settings that locate a node or a gateway.
type installed struct {
	Data    string         `yaml:"data"`
	DataDir string         `yaml:"dataDir"`
	Others  map[string]any `yaml:",inline"`
}

func (*installed) Validate() error { return nil }

// loadInstalled reads a packaged file, and reports whether its program has ever run on this machine.
func loadInstalled(name string) (i installed, used bool) {
	if conf.Load(filepath.Join(PackagedDir, name), &i) != nil {
		return i, false
	}
	_, err := os.Stat(i.Data + i.DataDir)
	return i, err == nil
}

// PackagedConfig returns the configuration file of the node, or else the gateway, that is installed and has run on this
// machine. It returns "" if there is none, or if the user cannot read it.
func PackagedConfig() string {
	for _, name := range []string{"core.yaml", "edge.yaml"} {
		if _, used := loadInstalled(name); used {
			return filepath.Join(PackagedDir, name)
		}
	}
	return ""
}

// UseLocalNode points a command that was given no address at the node that is installed on this machine, unless
// something listens on the default address.
func UseLocalNode(c *cobra.Command) error {
	if c.Flag("profile") == nil || c.Flag("config") != nil {
		return nil
	}
	flag, setting, standard := "bootstrap", "kafka", conf.DefaultBootstrap
	if c.Flag(flag) == nil {
		flag, setting, standard = "http", "http", defaultHTTP
	}
	if c.Flag(flag) == nil || c.Flag(flag).Changed || fromEnvironment(flag) != "" {
		return nil
	}
	node, used := loadInstalled("core.yaml")
	address, _ := node.Others[setting].(string)
	host, port, err := net.SplitHostPort(address)
	if !used || err != nil || address == standard {
		return nil
	}
	if conn, err := net.DialTimeout("tcp", standard, localDialTimeout); err == nil {
		return conn.Close()
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return c.Flags().Set(flag, net.JoinHostPort(host, port))
}
