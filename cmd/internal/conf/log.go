package conf

import (
	"fmt"
	"io"
	"log/slog"
)

var levels = map[string]slog.Level{"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError}

// Logger returns the logger that a validated Log describes.
func (l Log) Logger(w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: levels[l.Level]}
	if l.Format == "json" {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// Log says how a process writes its log.
type Log struct {
	// `debug`, `info`, `warn` or `error`.
	Level string `yaml:"level"`
	// `text` or `json`.
	Format string `yaml:"format"`
}

// DefaultLog is what every process of the house does.
func DefaultLog() Log { return Log{Level: "info", Format: "text"} }

// Validate names the field and the value that are wrong.
func (l Log) Validate() error {
	if _, ok := levels[l.Level]; !ok {
		return fmt.Errorf("log.level: %q: must be debug, info, warn or error", l.Level)
	}
	if l.Format != "text" && l.Format != "json" {
		return fmt.Errorf("log.format: %q: must be text or json", l.Format)
	}
	return nil
}
