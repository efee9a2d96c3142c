package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"sluice/bridge/stream"
	"sluice/cmd/internal/bridge"
	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/gateway"
	"sluice/core/hint"
	"sluice/core/payload/decode"
	"sluice/edge/device"
)

type checkOptions struct {
	kind    string
	noFiles bool
}

func checkCommand() *cobra.Command {
	var o checkOptions
	c := &cobra.Command{
		Use: "check FILE...", Short: "Validate configuration files", Args: cli.Args(cobra.MinimumNArgs(1)),
		Long: "Validate configuration files, and the certificates, " +
			"alert rules and decoding rules that they refer to.",
		Example: "  sluice config check /etc/sluice/core.yaml\n  sluice config check --no-files city/node-1/core.yaml",
	}
	c.Flags().StringVar(&o.kind, "kind", "",
		"file type: mappings (decoding rules), users, "+kindNames+" (default: detected from the file)")
	c.Flags().BoolVar(&o.noFiles, "no-files", false,
		"do not open the files that the configuration refers to; use it to check another host's configuration")
	c.RunE = func(c *cobra.Command, files []string) error {
		type result struct {
			File string `json:"file"`
			Kind string `json:"kind"`
		}
		var results []result
		for _, name := range files {
			kind, err := o.check(c, name)
			if err != nil {
				return err
			}
			results = append(results, result{name, kind})
		}
		if cli.WantsJSON(c) {
			return cli.PrintJSON(c, results)
		}
		for _, r := range results {
			if _, err := fmt.Fprintf(c.OutOrStdout(), "%s: ok (%s)\n", r.File, r.Kind); err != nil {
				return err
			}
		}
		return nil
	}
	return c
}

// check validates one file and returns its kind.
func (o checkOptions) check(c *cobra.Command, name string) (kind string, err error) {
	base := strings.TrimSuffix(filepath.Base(name), filepath.Ext(name))
	if o.kind == "users" || o.kind == "" && base == "users" {
		warnOf(c, name, &UsersFile{})
		if _, err := device.ReadUsers(name); err != nil {
			return "", cli.Usage(c, err)
		}
		return "users", nil
	}
	if o.kind == "mappings" || (o.kind == "" && FileKinds[base] == nil && isMappingsFile(name, base)) {
		warnOf(c, name, &mappingsFile{})
		if _, err := decode.Open(name); err != nil {
			return "", cli.Usage(c, err)
		}
		return "mappings", nil
	}
	if o.kind != "" && FileKinds[o.kind] == nil {
		return "", cli.Usagef(c, "--kind %q: must be mappings, users, %s", o.kind, kindNames)
	}
	kind, config, err := load(c, o.kind, name)
	if err != nil {
		return "", err
	}
	switch config := config.(type) {
	case *gateway.Config:
		err = errors.Join(config.Lint()...)
	case *coreconf.Core:
		err = errors.Join(config.ACL.Lint()...)
	case *bridge.AlertRules:
		err = stream.LintRules(config.Rules)
	case *bridge.Config:
		err = stream.LintRules(config.Alerts.Set.Rules)
	}
	if err != nil {
		return "", cli.Usage(c, fmt.Errorf("%s: %w", name, err))
	}
	if o.noFiles {
		return kind, nil
	}
	if err := checkCertificates(config); err != nil {
		return "", hint.With(fmt.Errorf("%s: %w", name, err),
			"run the check on the host that uses this configuration, as a user who can read the private keys. To check "+
				"only the configuration itself, pass --no-files")
	}
	if err := checkOtherFiles(c, config); err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return kind, nil
}

func checkOtherFiles(c *cobra.Command, config conf.Validator) error {
	switch config := config.(type) {
	case *gateway.Config:
		warnOf(c, config.Users, &UsersFile{})
		warnOf(c, config.Mappings, &mappingsFile{})
		warnOfMissing(c, config)
		return config.CheckFiles()
	case *bridge.Config:
		ownTargets := len(config.Alerts.Set.Notify) // those of the file are appended
		if err := config.Alerts.LoadAndWarn(conf.WarnTo(c.ErrOrStderr())); err != nil {
			return fmt.Errorf("alerts.file: %w", err)
		}
		if err := stream.LintRules(config.Alerts.Set.Rules); err != nil {
			return fmt.Errorf("alerts.file: %s: %w", config.Alerts.File, err)
		}
		fromFile := bridge.AlertRules{Notify: config.Alerts.Set.Notify[ownTargets:]}
		if err := checkCertificates(&fromFile); err != nil {
			return fmt.Errorf("alerts.file: %s: %w", config.Alerts.File, err)
		}
	}
	warnOf(c, mappingsOf(config), &mappingsFile{})
	if _, err := decode.Open(mappingsOf(config)); err != nil {
		return fmt.Errorf("mappings: %w", err)
	}
	return nil
}

// warnOfMissing names the files that a gateway needs at its start. They may exist only on its host.
func warnOfMissing(c *cobra.Command, config *gateway.Config) {
	names := append(config.PointLists(), config.Users, config.Mappings)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if _, err := os.Stat(name); name != "" && errors.Is(err, fs.ErrNotExist) {
			conf.WarnTo(c.ErrOrStderr())(name + " does not exist here, so it was not checked; the gateway needs it")
		}
	}
}
