package bridge

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"go.yaml.in/yaml/v3"

	"sluice/bridge/stream"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/follow"
)

// reloadPoll is how often the files with rules are checked. A change applies once a file has stayed the same for one
// interval, because an editor may truncate a file before it writes it.
const reloadPoll = time.Second

// reloader applies changes of the rules in the configuration file and in the alerts file.
type reloader struct {
	configFile, alertsFile string // either may be ""
	apply                  func([]stream.Rule)
	logger                 *slog.Logger

	files   follow.Files
	hangups chan os.Signal
	started Config // what the files contained at the start, without the rules
	status  atomic.Pointer[reloadStatus]
}

// reloadStatus is the field "rules" of /status.
type reloadStatus struct {
	Loaded time.Time `json:"loaded"`
	// RestartRequired is set while the files differ from the running configuration in more than their rules.
	RestartRequired bool     `json:"restart_required"`
	Alarms          []string `json:"alarms"`
}

func newReloader(configFile, alertsFile string, apply func([]stream.Rule), logger *slog.Logger) *reloader {
	r := &reloader{configFile: configFile, alertsFile: alertsFile, apply: apply, logger: logger}
	r.files.Logger, r.files.Every, r.hangups = logger, reloadPoll, make(chan os.Signal, 1)
	r.status.Store(&reloadStatus{Loaded: time.Now().UTC()})
	var paths []string
	for _, path := range []string{alertsFile, configFile} {
		if path == "" {
			continue
		}
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			logger.Info("alert rules are not reloaded, because their file is a pipe, which can be read only once", "file", path)
			return r
		}
		paths = append(paths, path)
	}
	if len(paths) > 0 {
		r.files.Add("rules", r.reload, paths...)
		// The files were valid a moment ago. If they no longer are, a later reload reports that a restart is required.
		r.started, _, _ = r.read()
	}
	return r
}

// catchHangups makes SIGHUP reload the rules instead of ending the process.
func (r *reloader) catchHangups() { signal.Notify(r.hangups, syscall.SIGHUP) }

// Run reloads the rules until ctx ends.
func (r *reloader) Run(ctx context.Context) error { return r.files.Run(ctx, r.hangups) }

// read returns the rules of the files, and their other settings.
func (r *reloader) read() (others Config, rules []stream.Rule, err error) {
	c := Default()
	warn := func(warning string) { r.logger.Warn("a setting has a doubtful value", "warning", warning) }
	if r.configFile != "" {
		if err := conf.LoadAndWarn(r.configFile, &c, warn); err != nil {
			return Config{}, nil, err
		}
	}
	named := c.Alerts.File
	c.Alerts.File = r.alertsFile // a flag overrides the configuration file
	if err := c.Alerts.LoadAndWarn(warn); err != nil {
		return Config{}, nil, err
	}
	rules, c.Alerts.Set.Rules, c.Alerts.File = c.Alerts.Set.Rules, nil, named
	return c, rules, nil
}

func (r *reloader) reload() error {
	others, rules, err := r.read()
	if err != nil {
		return err
	}
	if err := stream.LintRules(rules); err != nil {
		return err
	}
	same, err := sameSettings(r.started, others)
	if err != nil {
		return err
	}
	r.apply(rules)
	r.status.Store(&reloadStatus{Loaded: time.Now().UTC(), RestartRequired: !same})
	if len(rules) == 0 {
		r.logger.Warn("the reloaded files have no alert rules; no readings are evaluated for alerts")
	}
	if !same {
		r.logger.Warn("only the rules were reloaded; notification targets and other settings require a restart")
	}
	return nil
}

// sameSettings compares configurations as YAML, which omits the line numbers that targets keep for their errors.
func sameSettings(a, b Config) (bool, error) {
	x, errX := yaml.Marshal(a)
	y, errY := yaml.Marshal(b)
	if err := errors.Join(errX, errY); err != nil {
		return false, fmt.Errorf("compare the configurations: %w", err)
	}
	return bytes.Equal(x, y), nil
}

// Alarms returns why the files on disk are not in use, if they are not.
func (r *reloader) Alarms() []string { return r.files.Alarms() }

// Status may be called from any goroutine.
func (r *reloader) Status() any {
	status := *r.status.Load()
	status.Alarms = r.Alarms()
	return status
}
