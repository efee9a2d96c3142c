package config

import (
	"os"
	"regexp"
	"strconv"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"sluice/cmd/internal/bridge"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/connectors"
	"sluice/core/payload/decode"
	"sluice/edge/device"
)

var mappingsList = regexp.MustCompile(`(?m)^mappings:\s+- `)

// isMappingsFile reports whether a file is a mappings file. In the other kinds of file, "mappings" is a path, and
// "devices" is a section. base is the file's name without its directory and extension.
func isMappingsFile(name, base string) bool {
	var top map[string]any
	if text, err := os.ReadFile(name); err != nil || yaml.Unmarshal(text, &top) != nil {
		return mappingsList.Match(text)
	}
	_, hasList := top["mappings"].([]any)
	_, hasPath := top["mappings"].(string)
	if base == "mappings" {
		return !hasPath
	}
	_, hasSection := top["devices"].(map[string]any)
	if hasSection && !hasList {
		return false
	}
	for setting := range top {
		if conf.Fit([]byte(strconv.Quote(setting)+":"), &decode.Config{}) < 1 {
			return hasList && top["core"] == nil
		}
	}
	return len(top) > 0 && !hasPath
}

// mappingsOf returns the mappings file that the configuration of a bridge or of connectors names.
func mappingsOf(config conf.Validator) string {
	switch config := config.(type) {
	case *bridge.Config:
		return config.Mappings
	case *connectors.Config:
		return config.Mappings
	}
	return ""
}

// mappingsFile is loaded for its warnings only. decode.Open validates it.
type mappingsFile decode.Config

func (*mappingsFile) Validate() error { return nil }

// UsersFile is the form of a users file.
type UsersFile struct {
	// Users who may connect to a gateway, or log in to the dashboard.
	Users []device.Device `yaml:"users"`
}

// Validate accepts everything. device.ReadUsers validates the file.
func (*UsersFile) Validate() error { return nil }

// warnOf prints the warnings about a file that another loader validates.
func warnOf(c *cobra.Command, name string, kind conf.Validator) {
	if name != "" {
		_ = conf.LoadAndWarn(name, kind, conf.WarnTo(c.ErrOrStderr()))
	}
}
