package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"

	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/proc"
	"sluice/core/payload/decode"
)

const mappingsUsage = "mappings file for decoding payloads (default: only the built-in profiles)"

const testMappingsUsage = "mappings file (default: that of sluice dev, if it is in .data/dev)"

// openForTest loads the mappings for a command that predicts what a bridge does.
func openForTest(c *cobra.Command, path string) (*decode.Source, error) {
	if dev := filepath.Join(".data", "dev", "mappings.yaml"); path == "" {
		if _, err := os.Stat(dev); err == nil {
			path = dev
			fmt.Fprintln(c.ErrOrStderr(), "using", dev)
		}
	}
	return decode.Open(path)
}

var mappingsList = regexp.MustCompile(`(?m)^mappings:\s+- `)

// isMappingsFile reports whether a file is a mappings file. In the other kinds of file, "mappings" is a path.
func isMappingsFile(name string) bool {
	var top map[string]any
	if text, err := os.ReadFile(name); err != nil || yaml.Unmarshal(text, &top) != nil {
		return mappingsList.Match(text)
	}
	_, hasList := top["mappings"].([]any)
	_, hasPath := top["mappings"].(string)
	known := conf.Names(&decode.Config{})
	for setting := range top {
		if !slices.Contains(known, setting) {
			return hasList && top["core"] == nil
		}
	}
	return len(top) > 0 && !hasPath
}

// mappingsOf returns the mappings file that the configuration of a bridge or of connectors names.
func mappingsOf(config conf.Validator) string {
	switch config := config.(type) {
	case *bridgeFile:
		return config.Mappings
	case *connectFile:
		return config.Mappings
	}
	return ""
}

// reloadMappings is the part of a process that applies changes to the mappings file.
func reloadMappings(source *decode.Source, logger *slog.Logger) proc.Part {
	return proc.Part{Name: "mappings", Why: "reloads the mappings file", Run: func(ctx context.Context) error {
		return source.Run(ctx, logger.With("component", "mappings"))
	}}
}

//go:embed dev_mappings.yaml
var devMappings []byte

// openMappings loads the file that --mappings names. By default it uses one in the data directory, which it creates
// with examples, so that a first mapping needs no restart.
func (d *dev) openMappings() (*decode.Source, error) {
	if d.mappings != "" {
		return decode.Open(d.mappings)
	}
	path := filepath.Join(d.data, "mappings.yaml")
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if err := errors.Join(os.MkdirAll(d.data, 0o755), os.WriteFile(path, devMappings, 0o644)); err != nil {
			return nil, fmt.Errorf("create the mappings file: %w", err)
		}
	}
	return decode.Open(path)
}
